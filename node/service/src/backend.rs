//! What the protocol servers need from a member, as a trait so that tests can replace it.

use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::gate::Facts;
use crate::request::{Error, Request, Response};
use state::model::{AccessRow, Level};

/// A watch on the store's access rules. `None` disables authorization.
pub type AccessRules = watch::Receiver<Option<Arc<AccessRow>>>;

/// The interface through which the gRPC and HTTP servers call the service. No method has a default, because a wrapper
/// that forgot `access_rules` would disable authorization.
pub trait Backend: Send + Sync + 'static {
    /// Serves a request. Returns by `deadline` at the latest. A long poll fails if the access rules change after this
    /// method has returned.
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>>;

    /// Fails with a retryable error while the member takes no requests. Its access rules may be stale then.
    fn check_ready(&self) -> Result<(), Error>;

    /// Returns the access rules that this member has applied. `None` disables authorization.
    fn access_rules(&self) -> Option<&AccessRules>;

    /// Returns the store's id, or an empty string if clients do not need it.
    fn store_id(&self) -> &str;

    /// Returns the leader's name, unless this member is the leader.
    fn leader(&self) -> Option<String>;

    /// Fails if the request needs the leader, and this member has had none for seconds. `call` would wait for one.
    fn check_leader(&self, request: &Request) -> Result<(), Error>;

    /// Returns the store's feature level, as far as this member has applied it.
    fn feature_level(&self) -> Level;

    /// Returns the facts that decide what the member may serve now.
    fn facts(&self) -> Facts;
}
