//! Rejects requests for namespaces that belong to another store since a split.
//!
//! The state rejects their commands too. This covers reads and long polls, and keeps hopeless commands out of the log.

use std::sync::{Arc, Mutex};

use crate::lock::lock;
use crate::request::{Error, Request, UnavailableCause};
use state::commands::any_owned;
use state::model::{Ownership, Rejection, TakeoverSummary};
use storage::shared_state::SharedState;

/// The ownership row, so that requests need not wait for apply to read it.
#[derive(Debug, Default)]
pub struct OwnershipCache(Mutex<Option<Arc<Ownership>>>);

impl OwnershipCache {
    /// Returns `None` if the store serves every namespace.
    pub fn get(&self, state: &SharedState, takeover: TakeoverSummary) -> Option<Arc<Ownership>> {
        let version = takeover.ownership_version?;
        let cached = lock(&self.0).clone();
        cached.filter(|row| row.last_record >= version).or_else(|| {
            let row = state.read(|state| state.ownership().cloned());
            lock(&self.0).clone_from(&row);
            row
        })
    }
}

/// Fails if the store serves none of the request's namespaces.
pub fn check(row: &Ownership, request: &Request) -> Result<(), Rejection> {
    match request.content().0 {
        Request::Write(command) => command.check_owner(row),
        Request::WriteEach(commands) => {
            any_owned(commands.iter().map(|command| command.check_owner(row)))
        }
        request => request.namespace().map_or(Ok(()), |name| row.check(name)),
    }
}

/// Unlike the rejection, this error leaves the outcome of an earlier attempt unknown.
pub fn moved(rejection: Rejection) -> Error {
    Error::Unavailable {
        cause: UnavailableCause::Sealed,
        reason: rejection.to_string(),
        retry_after_ms: 0,
    }
}
