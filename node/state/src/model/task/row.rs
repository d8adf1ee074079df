//! The in-memory row of a task. Its payload is stored outside the state.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{
    AttemptStart, Availability, CancelCause, Extras, Feature, LastError, Now, PayloadFacts, Phase,
    QueueId, Seq, TaskId, TaskState, WallTime, failure,
};
use limits::RESPONSE_ROW_BYTES;

/// See `format/task.rs` for the stored form. There are millions of these, so every byte matters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRow {
    /// Also the key of the payload.
    pub seq: Seq,
    pub revision: u64,
    pub created_ms: WallTime,
    /// The requested earliest start, or `NONE`.
    pub not_before_ms: WallTime,
    pub payload_hash: [u8; 16],
    /// The cached hash of the row and its extras, so that a change hashes them only once. A `u128` would add padding.
    pub hash: [u8; 16],
    pub id: TaskId,
    pub texts: Arc<TaskTexts>,
    /// `None` until it differs from the initial history, usually at the first claim.
    pub(crate) history: Option<Box<History>>,
    pub(crate) extras: Option<Box<Extras>>,
    pub lease_ms: u32,
    pub queue: QueueId,
    pub payload_bytes: u32,
    pub max_attempts: u16,
    pub priority: u8,
    pub(crate) fresh: InitialPhase,
}

impl TaskRow {
    /// Whether the task may be what crashes its workers. One lease expiration is ordinary, as in a node failure.
    pub(crate) fn is_suspect(&self) -> bool {
        let history = self.history();
        history.lease_expirations - history.excused_expirations >= 2
    }

    pub fn history(&self) -> &History {
        self.history.as_deref().unwrap_or(self.fresh.history())
    }

    pub fn history_mut(&mut self) -> &mut History {
        let fresh = self.fresh.history();
        self.history.get_or_insert_with(|| Box::new(fresh.clone()))
    }

    /// Stores the history only if it differs from the initial one.
    pub fn set_history(&mut self, history: History) {
        self.fresh = match history.phase {
            Phase::Scheduled => InitialPhase::Scheduled,
            Phase::Available(Availability::Overdue) => InitialPhase::AvailableOverdue,
            _ => InitialPhase::Available,
        };
        self.history = None;
        if *self.history() != history {
            self.history = Some(Box::new(history));
        }
    }

    pub(crate) fn enter(&mut self, phase: Phase) {
        let history = self.history().clone();
        self.set_history(History { phase, ..history });
    }

    /// Drops the payload of a task that can never run again, and dead-letters a task that would run without one.
    pub(crate) fn reconcile_payload(&mut self, now: Now) {
        let Some(history) = &mut self.history else {
            return;
        };
        match history.phase {
            Phase::Discarded { .. } if !now.level.has(Feature::Redrive) => {
                history.has_payload = false
            }
            Phase::Cancelled {
                cause: CancelCause::Replaced,
                ..
            } => history.has_payload = false,
            Phase::Scheduled | Phase::Available(_) | Phase::Retryable(_)
                if !history.has_payload =>
            {
                history.phase = now.discarded();
                history.error = Some(failure::PAYLOAD_LOST.into());
            }
            _ => {}
        }
    }

    /// Makes a delayed task available.
    pub(crate) fn release(&mut self, now: Now) {
        match &mut self.history {
            Some(history) => history.phase = now.available(),
            None => self.fresh = InitialPhase::Available,
        }
    }

    pub fn state(&self) -> TaskState {
        self.history().phase.state()
    }

    pub fn finished_ms(&self) -> Option<WallTime> {
        match &self.history().phase {
            Phase::Completed(done) => Some(done.finished_ms),
            Phase::Discarded { finished_ms } | Phase::Cancelled { finished_ms, .. } => {
                Some(*finished_ms)
            }
            _ => None,
        }
    }

    pub(crate) fn cancel_cause(&self) -> Option<CancelCause> {
        match self.history().phase {
            Phase::Cancelled { cause, .. } => Some(cause),
            _ => None,
        }
    }

    /// Whether the task runs an attempt that a cancel has made void.
    pub(crate) fn is_stopping(&self) -> bool {
        self.history()
            .phase
            .running()
            .is_some_and(|it| it.is_stopping)
    }

    pub fn payload(&self) -> Option<PayloadFacts> {
        self.history().has_payload.then_some(PayloadFacts {
            seq: self.seq.0,
            bytes: self.payload_bytes as usize,
            hash: self.payload_hash,
        })
    }

    /// Whether the task is unfinished, or can be retried.
    pub(crate) fn may_run(&self) -> bool {
        self.payload().is_some() && self.state() != TaskState::Completed
    }

    /// The task's position among the available tasks of its queue. Up to feature level 4, a task that becomes available
    /// again keeps its position.
    pub fn order(&self) -> DispatchOrder {
        let first_ms = match self.not_before_ms {
            WallTime::NONE => self.created_ms,
            not_before_ms => not_before_ms,
        };
        let since_ms = match self.history().phase {
            // The task may have been run before its `not_before`.
            Phase::Available(Availability::InPlace(since_ms)) => first_ms.min(since_ms),
            Phase::Available(Availability::Requeued(since_ms)) => since_ms,
            Phase::Available(Availability::Overdue) => self.created_ms,
            _ => first_ms,
        };
        DispatchOrder {
            priority: self.priority,
            since_ms,
            seq: self.seq,
        }
    }

    /// The wall time since which an available task has been claimable.
    pub fn available_since_ms(&self) -> WallTime {
        match self.history().phase {
            Phase::Available(
                Availability::InPlace(since_ms) | Availability::Requeued(since_ms),
            ) => since_ms,
            _ => self.created_ms.max(self.not_before_ms),
        }
    }

    /// An upper bound on the task's size in a response. Only a `full` response includes the payload and result.
    pub fn response_bytes(&self, full: bool) -> u64 {
        let error = self.history().error.as_ref().map_or(0, |text| text.len());
        let texts = self.texts.kind.len() + self.texts.content_type.len();
        let variable = match full {
            true => u64::from(self.payload_bytes) + self.result_bytes(),
            false => error as u64,
        };
        (RESPONSE_ROW_BYTES + texts) as u64 + variable
    }

    /// The size of the result and last error, which stay in memory with the row.
    pub fn result_bytes(&self) -> u64 {
        let history = self.history();
        let result = match &history.phase {
            Phase::Completed(done) => done.result.len(),
            _ => 0,
        };
        (result + history.error.as_ref().map_or(0, |text| text.len())) as u64
    }
}

/// Interned per queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskTexts {
    pub kind: Box<str>,
    pub content_type: Box<str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    pub phase: Phase,
    pub has_payload: bool,
    /// Failed attempts. This count and the next stop at their maximum, which only an SQS message can reach.
    pub failures: u16,
    pub lease_expirations: u16,
    /// How many of them came before the task's latest progress.
    pub excused_expirations: u16,
    /// The token of the current or last lease.
    pub token: u64,
    /// Makes the last settle idempotent, even after a failure that will be retried.
    pub last_settle: Option<LastSettle>,
    pub error: Option<LastError>,
    /// Of the current or last attempt.
    pub start: Option<Arc<AttemptStart>>,
}

impl History {
    /// Whether an attempt has failed or lost its lease.
    pub(crate) fn has_failed(&self) -> bool {
        self.failures > 0 || self.lease_expirations > 0
    }

    pub fn is_settled(&self) -> bool {
        let last = self.last_settle;
        last.is_some_and(|last| last.token == self.token)
    }

    pub(crate) fn unhandled(&self) -> Unhandled {
        match self.last_settle.map(|last| last.kind) {
            Some(SettleKind::Unhandled(unhandled)) => unhandled,
            last => Unhandled {
                waited_s: 0,
                has_started: last.is_some(),
            },
        }
    }

    /// Marks the last lease as released, so that a late settle under it is rejected. The wait for a handler begins
    /// anew.
    pub(crate) fn end_lease(&mut self, revision: u64) {
        if let Some(SettleKind::Unhandled(unhandled)) =
            self.last_settle.as_mut().map(|last| &mut last.kind)
        {
            unhandled.waited_s = 0;
        }
        if self.token != 0 && !self.is_settled() {
            self.last_settle = Some(LastSettle {
                token: self.token,
                kind: SettleKind::Release,
                state: TaskState::Available,
                revision,
            });
        }
    }

    /// Gives a finished task all its attempts again.
    pub(crate) fn reset_attempts(&mut self, revision: u64) {
        (
            self.failures,
            self.lease_expirations,
            self.excused_expirations,
        ) = (0, 0, 0);
        self.end_lease(revision);
    }

    const fn fresh(phase: Phase) -> History {
        History {
            phase,
            has_payload: true,
            failures: 0,
            lease_expirations: 0,
            excused_expirations: 0,
            token: 0,
            last_settle: None,
            error: None,
            start: None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSettle {
    pub token: u64,
    pub kind: SettleKind,
    pub state: TaskState,
    pub revision: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettleKind {
    Complete,
    Fail,
    Release,
    /// A release by a worker that has no handler. From feature level 9 on.
    Unhandled(Unhandled),
}

/// Consecutive releases by workers that had no handler. It fits into the padding of `LastSettle`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unhandled {
    /// The sum of their delays.
    pub waited_s: u16,
    /// Whether a handler had run before them.
    pub has_started: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InitialPhase {
    Scheduled,
    Available,
    AvailableOverdue,
}

impl InitialPhase {
    pub fn new(not_before_ms: WallTime, now: Now) -> InitialPhase {
        match not_before_ms {
            WallTime::NONE => InitialPhase::Available,
            _ if not_before_ms > now.wall_time_ms => InitialPhase::Scheduled,
            _ if now.level.has(Feature::RequeueAtBack) => InitialPhase::AvailableOverdue,
            _ => InitialPhase::Available,
        }
    }

    const fn history(self) -> &'static History {
        match self {
            InitialPhase::Scheduled => const { &History::fresh(Phase::Scheduled) },
            InitialPhase::Available => {
                const { &History::fresh(Phase::Available(Availability::First)) }
            }
            InitialPhase::AvailableOverdue => {
                const { &History::fresh(Phase::Available(Availability::Overdue)) }
            }
        }
    }
}

/// Sorts by priority (0 first), then by time available, then by creation order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DispatchOrder {
    pub priority: u8,
    pub since_ms: WallTime,
    pub seq: Seq,
}
