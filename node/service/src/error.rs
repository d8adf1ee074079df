//! How one attempt at a request fails, and the errors that several parts return.

use std::time::Duration;

use tokio::sync::oneshot::error::RecvError;
use tokio::time::error::Elapsed;

use crate::request::{Error, UnavailableCause};
use raft::consensus::ProposeError;
use state::commands::Outcome;

/// The retry delay suggested to callers while no leader is known.
const NO_LEADER_RETRY_MS: u64 = 200;
/// The retry delay suggested to callers when the member is overloaded.
pub const RETRY_AFTER: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub enum AttemptError {
    /// Nothing was appended, so the request can safely be sent elsewhere.
    NotLeader,
    /// The request may have taken effect. Retrying it with the same ids is safe.
    Unknown(String),
    /// Returned to the caller without a retry.
    Final(Error),
}

impl AttemptError {
    pub fn into_error(self) -> Error {
        match self {
            AttemptError::Final(error) => error,
            AttemptError::Unknown(reason) => Error::OutcomeUnknown { reason },
            AttemptError::NotLeader => {
                unavailable(UnavailableCause::NoLeader, "this member is not the leader")
            }
        }
    }
}

impl From<Error> for AttemptError {
    fn from(error: Error) -> AttemptError {
        AttemptError::Final(error)
    }
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> AttemptError {
        match error {
            ProposeError::NotLeader => AttemptError::NotLeader,
            ProposeError::Unknown(reason) => AttemptError::Unknown(reason),
        }
    }
}

pub fn unavailable(cause: UnavailableCause, reason: &str) -> Error {
    Error::Unavailable {
        cause,
        reason: reason.into(),
        retry_after_ms: NO_LEADER_RETRY_MS,
    }
}

pub fn no_leader() -> Error {
    unavailable(UnavailableCause::NoLeader, "no leader is known")
}

pub fn overloaded(limit: usize, unit: &str) -> Error {
    Error::Overloaded {
        bound: format!("{limit} {unit}"),
        retry_after_ms: RETRY_AFTER.as_millis() as u64,
    }
}

pub fn commit_timeout(_: Elapsed) -> AttemptError {
    AttemptError::Unknown("timed out waiting for the commit".into())
}

pub fn stopping(_: RecvError) -> AttemptError {
    AttemptError::Unknown("the member is stopping".into())
}

pub fn flatten(
    outcome: Result<Result<Outcome, ProposeError>, RecvError>,
) -> Result<Outcome, AttemptError> {
    Ok(outcome.map_err(stopping)??)
}

pub fn unreadable(error: std::io::Error) -> Error {
    tracing::warn!(%error, "cannot read payloads");
    unavailable(
        UnavailableCause::NotReady,
        "cannot read payloads: the member's disk is full",
    )
}
