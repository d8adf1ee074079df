//! What a standby reports: its position, and why it cannot proceed.

use taskstore_proto::v1::{LogId, RestoreStatus, StandbyBlocker, StandbyPhase, StandbyStatus};
use tokio::sync::watch;

use super::follower::Follower;
use crate::error::{Access, Error};

#[derive(Debug)]
pub enum StandbyError {
    /// The standby keeps trying.
    Blocked(StandbyBlocker, String),
    /// The restore is rejected. The blocker is unspecified if only this member's incarnation is taken.
    Final(StandbyBlocker, Error),
}

impl From<Error> for StandbyError {
    fn from(error: Error) -> StandbyError {
        let blocker = match &error {
            Error::Taken { .. } => {
                return StandbyError::Final(StandbyBlocker::AnotherSuccessor, error);
            }
            Error::Outlived { .. } => {
                return StandbyError::Final(StandbyBlocker::Unspecified, error);
            }
            Error::Newer { .. } => StandbyBlocker::MemberTooOld,
            Error::Local(_) => StandbyBlocker::Volume,
            Error::Forbidden { access, .. } | Error::Unsupported { access, .. }
                if matches!(access, Access::Create | Access::Write) =>
            {
                StandbyBlocker::NoWriteAccess
            }
            Error::Missing { .. }
            | Error::Damaged { .. }
            | Error::DifferentState { .. }
            | Error::Foreign { .. }
            | Error::Locked { .. } => StandbyBlocker::Unreadable,
            Error::Invalid { .. }
            | Error::Forbidden { .. }
            | Error::Unsupported { .. }
            | Error::Unavailable { .. }
            | Error::Behind(_) => StandbyBlocker::BucketUnavailable,
        };
        StandbyError::Blocked(blocker, error.to_string())
    }
}

/// Publishes a standby's status. Watchers see only the latest value.
#[derive(Debug, Clone)]
pub struct StatusReporter(watch::Sender<RestoreStatus>);

impl Default for StatusReporter {
    fn default() -> StatusReporter {
        let reporter = StatusReporter(watch::Sender::default());
        reporter.update(|status| status.set_phase(StandbyPhase::Following));
        reporter
    }
}

impl StatusReporter {
    pub fn watch(&self) -> watch::Receiver<RestoreStatus> {
        self.0.subscribe()
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut StandbyStatus)) {
        self.0
            .send_modify(|status| change(status.standby.get_or_insert_default()));
    }

    pub(super) fn set_position(&self, follower: &Follower) {
        let (last, state) = (follower.replica.last(), follower.replica.state());
        self.update(|status| {
            status.incarnation = follower.base.lineage.incarnation.into();
            status.log_id = Some(LogId {
                term: last.term,
                index: last.index,
            });
            status.wall_time_ms = state.wall_time_ms();
            status.primary_open = state.access().is_none();
            status.state_hash = format!("{:032x}", state.hash());
        });
    }

    pub fn set_blocker(&self, blocker: StandbyBlocker, problem: String) {
        self.0.send_modify(|status| {
            if !problem.is_empty() && problem != status.problem {
                tracing::warn!(?blocker, problem, "the standby is blocked");
            }
            status.standby.get_or_insert_default().set_blocker(blocker);
            status.problem = problem;
        });
    }
}
