//! What the protocol servers need from a member, as a trait so that tests can replace it.

use std::sync::Arc;
use std::time::Instant;

use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::level;
use crate::request::{Error, Request, Response};
use state::model::AccessRow;

/// A watch on the store's access rules. `None` disables authorization.
pub type AccessRules = watch::Receiver<Option<Arc<AccessRow>>>;

/// Whether a member knows that its incarnation is the one that clients should use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Confirmed,
    /// The member is starting, or awaits the successor check. A standby may have taken over meanwhile.
    Unconfirmed,
    /// The store is a promoted standby whose access rules are not set yet.
    AwaitsAccess,
    /// A standby has taken over.
    Sealed,
}

/// The interface through which the gRPC and HTTP servers call the service.
pub trait Backend: Send + Sync + 'static {
    /// Serves a request. Returns by `deadline` at the latest.
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>>;

    /// Returns the store's feature level. Until the member has caught up its level may be stale, so this returns a
    /// retryable error instead.
    fn feature_level(&self) -> Result<u32, Error> {
        Ok(level::FIRST)
    }

    /// Returns the access rules that this member has applied. `None` disables authorization.
    fn access_rules(&self) -> Option<&AccessRules> {
        None
    }

    /// Returns the store's id, or an empty string if clients do not need it.
    fn store_id(&self) -> &str {
        ""
    }

    /// Returns the leader's name, unless this member is the leader.
    fn leader(&self) -> Option<String> {
        None
    }

    fn standing(&self) -> Standing {
        Standing::Confirmed
    }

    /// Whether the member is about to close its client connections.
    fn is_closing(&self) -> bool {
        false
    }
}
