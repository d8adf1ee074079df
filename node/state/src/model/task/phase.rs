//! The stored form of a task's state. A state has several phases, because feature levels record different facts about it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::clocks::{DelayTime, LeaseTime, Now, WallTime};

/// Persisted as postcard: variants are only ever appended, also below.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Scheduled,
    Available,
    Running(RunningLease),
    Retryable {
        due_ms: WallTime,
    },
    Completed(Completion),
    /// The task was given up, and has lost its payload.
    Discarded {
        finished_ms: WallTime,
    },
    // From feature level 2 on:
    /// Available again.
    AvailableAgain {
        since_ms: WallTime,
    },
    /// Retryable, on a clock that never goes back.
    RetryableLater {
        until_ms: DelayTime,
    },
    /// Discarded with its payload, so that it can be run again.
    DiscardedWithPayload {
        finished_ms: WallTime,
    },
    Cancelled {
        finished_ms: WallTime,
        has_payload: bool,
    },
    /// Cancelled because another task with its key was created in its place.
    CancelledForAnother {
        finished_ms: WallTime,
    },
    /// The task waits until others are finished. From feature level 3 on.
    Pending,
    // From feature level 5 on:
    /// Available again, and behind all that were available before this wall time.
    AvailableInLine {
        since_ms: WallTime,
    },
    /// Available since the create, which named an earlier `not_before`.
    AvailableOverdue,
    /// Running on a lease that was given for this number of milliseconds, and not for the task's own length.
    RunningFor(RunningLease, u32),
}

impl Phase {
    /// The lease of a running task, and how long it was given for, if that is not the task's own length.
    pub(crate) fn running(&self) -> Option<(&RunningLease, Option<u32>)> {
        match self {
            Phase::Running(running) => Some((running, None)),
            Phase::RunningFor(running, lease_ms) => Some((running, Some(*lease_ms))),
            _ => None,
        }
    }

    /// The phase of a task that can be run again, once its payload has to give direction.
    pub(crate) fn without_payload(&self) -> Phase {
        match *self {
            Phase::DiscardedWithPayload { finished_ms } => Phase::Discarded { finished_ms },
            Phase::Cancelled { finished_ms, .. } => Phase::Cancelled {
                finished_ms,
                has_payload: false,
            },
            ref other => other.clone(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningLease {
    pub deadline_ms: LeaseTime,
    pub holder: Arc<LeaseHolder>,
    /// Place in the claim's answer.
    pub place: u32,
}

/// Shared by the tasks of one claim.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseHolder {
    pub claim_id: Arc<str>,
    pub worker: Arc<str>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completion {
    pub finished_ms: WallTime,
    #[serde(with = "serde_bytes")]
    pub result: Box<[u8]>,
}

impl Now {
    pub fn available(self) -> Phase {
        let since_ms = self.wall_time_ms;
        match self.level {
            ..2 => Phase::Available,
            2..5 => Phase::AvailableAgain { since_ms },
            5.. => Phase::AvailableInLine { since_ms },
        }
    }

    pub fn retryable(self, wait_ms: u64) -> Phase {
        match (wait_ms, self.level) {
            (0, _) => self.available(),
            (_, ..2) => Phase::Retryable {
                due_ms: self.wall_time_ms.after(wait_ms),
            },
            (_, 2..) => Phase::RetryableLater {
                until_ms: self.delay_time_ms.after(wait_ms),
            },
        }
    }

    pub fn discarded(self) -> Phase {
        let finished_ms = self.wall_time_ms;
        match self.level {
            ..2 => Phase::Discarded { finished_ms },
            2.. => Phase::DiscardedWithPayload { finished_ms },
        }
    }
}
