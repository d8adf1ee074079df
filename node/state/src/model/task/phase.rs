//! The stored form of a task's state. A state has several phases, because feature levels store different data
//! for it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::Feature;
use crate::model::clocks::{DelayTime, LeaseTime, Now, WallTime};

/// Persisted as postcard: only append variants and fields, here and in the types below.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Scheduled,
    Available,
    Running(RunningLease),
    Retryable {
        due_ms: WallTime,
    },
    Completed(Completion),
    /// Discarded without its payload.
    Discarded {
        finished_ms: WallTime,
    },
    // From feature level 2 on:
    /// Available again after an attempt or a delay. Keeps its original position in the queue.
    AvailableAgain {
        since_ms: WallTime,
    },
    /// Retryable, with the backoff measured in delay time.
    Backoff {
        until_ms: DelayTime,
    },
    /// Discarded with its payload, so that it can be retried.
    DiscardedWithPayload {
        finished_ms: WallTime,
    },
    Cancelled {
        finished_ms: WallTime,
        has_payload: bool,
    },
    /// Cancelled because a new task with the same unique key replaced it.
    Replaced {
        finished_ms: WallTime,
    },
    /// Waiting for its children. From feature level 3 on.
    Pending,
    // From feature level 5 on:
    /// Available again, behind all tasks that were available before this wall time.
    Requeued {
        since_ms: WallTime,
    },
    /// Available since its creation, with a `not_before` in the past.
    AvailableOverdue,
    /// Running with a lease duration, in milliseconds, that differs from the task's own.
    RunningFor(RunningLease, u32),
    // From feature level 8 on:
    /// Completed in a queue that keeps payloads as history.
    CompletedWithPayload(Completion),
    // From feature level 9 on:
    /// Like `RunningFor`, but only the worker still has the payload.
    RunningWithoutPayload(RunningLease, u32),
    // From feature level 11 on:
    /// Like `Backoff`, for a crash suspect that a claim had to skip.
    Isolated {
        until_ms: DelayTime,
    },
}

impl Phase {
    /// The lease of a running task, and its duration if that differs from the task's own.
    pub(crate) fn running(&self) -> Option<(&RunningLease, Option<u32>)> {
        match self {
            Phase::Running(running) => Some((running, None)),
            Phase::RunningFor(running, lease_ms)
            | Phase::RunningWithoutPayload(running, lease_ms) => Some((running, Some(*lease_ms))),
            _ => None,
        }
    }

    /// The phase of a finished task after its payload is evicted.
    pub(crate) fn without_payload(&self) -> Phase {
        match *self {
            Phase::DiscardedWithPayload { finished_ms } => Phase::Discarded { finished_ms },
            Phase::Cancelled { finished_ms, .. } => Phase::Cancelled {
                finished_ms,
                has_payload: false,
            },
            Phase::CompletedWithPayload(ref done) => Phase::Completed(done.clone()),
            ref other => other.clone(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningLease {
    pub deadline_ms: LeaseTime,
    pub holder: Arc<LeaseHolder>,
    /// The task's position in the claim's response.
    pub position: u32,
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
        if self.level.has(Feature::RequeueAtBack) {
            Phase::Requeued { since_ms }
        } else if self.level.has(Feature::AvailableSince) {
            Phase::AvailableAgain { since_ms }
        } else {
            Phase::Available
        }
    }

    pub fn retryable(self, wait_ms: u64) -> Phase {
        match (wait_ms, self.level.has(Feature::DelayClock)) {
            (0, _) => self.available(),
            (_, false) => Phase::Retryable {
                due_ms: self.wall_time_ms.after(wait_ms),
            },
            (_, true) => Phase::Backoff {
                until_ms: self.delay_time_ms.after(wait_ms),
            },
        }
    }

    pub fn discarded(self) -> Phase {
        let finished_ms = self.wall_time_ms;
        match self.level.has(Feature::Redrive) {
            false => Phase::Discarded { finished_ms },
            true => Phase::DiscardedWithPayload { finished_ms },
        }
    }
}
