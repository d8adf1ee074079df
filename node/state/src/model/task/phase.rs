//! A task's state, with the data of that state. `format/phase.rs` has its stored form.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::clocks::{DelayTime, LeaseTime, Now, WallTime};
use crate::model::{Feature, Seq, TaskState};

/// One variant for each `TaskState`. Persisted as postcard: only append variants, here and in the types below.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Scheduled,
    Available(Availability),
    Running(RunningLease),
    Retryable(Delay),
    Completed(Completion),
    Discarded {
        finished_ms: WallTime,
    },
    Cancelled {
        finished_ms: WallTime,
        cause: CancelCause,
    },
    Pending,
}

impl Phase {
    pub fn state(&self) -> TaskState {
        match self {
            Phase::Scheduled => TaskState::Scheduled,
            Phase::Available(_) => TaskState::Available,
            Phase::Running(_) => TaskState::Running,
            Phase::Retryable(_) => TaskState::Retryable,
            Phase::Completed(_) => TaskState::Completed,
            Phase::Discarded { .. } => TaskState::Discarded,
            Phase::Cancelled { .. } => TaskState::Cancelled,
            Phase::Pending => TaskState::Pending,
        }
    }

    pub(crate) fn running(&self) -> Option<&RunningLease> {
        match self {
            Phase::Running(running) => Some(running),
            _ => None,
        }
    }
}

/// Decides an available task's position in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Availability {
    /// Since its creation or its `not_before`.
    First,
    /// Since its creation, with a `not_before` in the past.
    Overdue,
    /// Again since this time, in its original position. Up to feature level 4.
    InPlace(WallTime),
    /// Again since this time, behind all tasks that were available before.
    Requeued(WallTime),
}

/// What a retryable task waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delay {
    /// A backoff at feature level 1, which has no delay clock.
    WallClock(WallTime),
    Backoff(DelayTime),
    /// The task is a crash suspect that a claim had to skip.
    Isolation(DelayTime),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CancelCause {
    User,
    /// By a new task with the same unique key.
    Replaced,
    /// This earlier step of its workflow did not complete.
    FailedStep(Seq),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningLease {
    pub deadline_ms: LeaseTime,
    pub holder: Arc<LeaseHolder>,
    /// The task's position in the claim's response.
    pub position: u32,
    /// The duration that the claim asked for, or 0 for the task's own.
    pub granted_ms: u32,
    /// The step was cancelled. The attempt is void, and ends when its worker lets go.
    pub is_stopping: bool,
}

impl RunningLease {
    pub fn new(deadline_ms: LeaseTime, holder: Arc<LeaseHolder>, position: u32) -> RunningLease {
        RunningLease {
            deadline_ms,
            holder,
            position,
            granted_ms: 0,
            is_stopping: false,
        }
    }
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
        Phase::Available(if self.level.has(Feature::RequeueAtBack) {
            Availability::Requeued(self.wall_time_ms)
        } else if self.level.has(Feature::AvailableSince) {
            Availability::InPlace(self.wall_time_ms)
        } else {
            Availability::First
        })
    }

    pub fn scheduled(self, not_before_ms: WallTime) -> Phase {
        match not_before_ms > self.wall_time_ms {
            true => Phase::Scheduled,
            false => self.available(),
        }
    }

    pub fn retryable(self, wait_ms: u64) -> Phase {
        match (wait_ms, self.level.has(Feature::DelayClock)) {
            (0, _) => self.available(),
            (_, false) => Phase::Retryable(Delay::WallClock(self.wall_time_ms.after(wait_ms))),
            (_, true) => Phase::Retryable(Delay::Backoff(self.delay_time_ms.after(wait_ms))),
        }
    }

    pub fn discarded(self) -> Phase {
        let finished_ms = self.wall_time_ms;
        Phase::Discarded { finished_ms }
    }

    pub fn cancelled(self, cause: CancelCause) -> Phase {
        let finished_ms = self.wall_time_ms;
        Phase::Cancelled { finished_ms, cause }
    }
}
