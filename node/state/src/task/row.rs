//! The row of one task: what is kept, hashed and written to snapshots. Its payload's bytes live elsewhere.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::clocks::{DelayTime, LeaseTime, Now, WallTime};
use crate::command::TaskState;
use crate::hash;
use crate::id::TaskId;
use crate::numbers::{QueueId, Seq};
use crate::row::{PayloadFacts, Row};
use limits::ANSWER_ROW_BYTES;

/// Persisted as `written::Written`. There are millions of them: each byte here counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRow {
    /// Also the key of the payload.
    pub seq: Seq,
    pub revision: u64,
    pub created_ms: WallTime,
    /// The earliest start, as the create named it; `NONE`: at once.
    pub not_before_ms: WallTime,
    pub payload_hash: [u8; 16],
    /// Hash of everything persisted, kept so that a change hashes a row once. Bytes, because a `u128`
    /// would be aligned.
    pub hash: [u8; 16],
    pub id: TaskId,
    pub texts: Arc<Texts>,
    /// The history since the create; `None` before the first claim.
    pub(crate) past: Option<Box<Past>>,
    pub lease_ms: u32,
    pub queue: QueueId,
    pub payload_bytes: u32,
    pub attempts_max: u16,
    pub priority: u8,
    pub(crate) fresh: Fresh,
}

/// The phase of a task without a past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fresh {
    Scheduled,
    Available,
    AvailableOverdue,
}

/// Shared by the tasks of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Texts {
    pub kind: Box<str>,
    pub content_type: Box<str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Past {
    pub phase: Phase,
    /// Attempts that ended in a fail.
    pub failures: u32,
    /// Leases that ran out.
    pub abandonments: u32,
    /// The token of the current or last lease.
    pub token: u64,
    /// Makes the last settle idempotent, also after a failure that will be retried.
    pub last_settle: Option<LastSettle>,
    pub error: Option<Box<str>>,
}

/// Persisted as postcard: variants are only ever appended, also below.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Scheduled,
    Available,
    Running(Running),
    Retryable {
        due_ms: WallTime,
    },
    Completed(Completed),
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
    RunningFor(Running, u32),
}

impl Phase {
    /// The lease of a running task, and how long it was given for, if that is not the task's own length.
    pub(crate) fn running(&self) -> Option<(&Running, Option<u32>)> {
        match self {
            Phase::Running(running) => Some((running, None)),
            Phase::RunningFor(running, lease_ms) => Some((running, Some(*lease_ms))),
            _ => None,
        }
    }

    /// The phase of a task that can be run again, once its payload has to give way.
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
pub struct Running {
    pub deadline_ms: LeaseTime,
    pub holder: Arc<Holder>,
    /// Place in the claim's answer.
    pub place: u32,
}

/// Shared by the tasks of one claim.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub claim_id: Arc<str>,
    pub worker: Arc<str>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completed {
    pub finished_ms: WallTime,
    #[serde(with = "serde_bytes")]
    pub result: Box<[u8]>,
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
}

impl Past {
    /// Whether the last lease has settled the task.
    pub fn is_settled(&self) -> bool {
        let last = self.last_settle;
        last.is_some_and(|last| last.token == self.token)
    }

    /// Lets no late result of the last lease count, as if the task had been released.
    pub(crate) fn end_lease(&mut self, revision: u64) {
        if self.token != 0 && !self.is_settled() {
            self.last_settle = Some(LastSettle {
                token: self.token,
                kind: SettleKind::Release,
                state: TaskState::Available,
                revision,
            });
        }
    }
}

impl Fresh {
    /// The phase that a create gives to a task.
    pub fn new(not_before_ms: WallTime, now: Now) -> Fresh {
        match not_before_ms {
            WallTime::NONE => Fresh::Available,
            _ if not_before_ms > now.wall_time_ms => Fresh::Scheduled,
            _ if now.level >= 5 => Fresh::AvailableOverdue,
            _ => Fresh::Available,
        }
    }

    const fn past(self) -> &'static Past {
        match self {
            Fresh::Scheduled => const { &Past::fresh(Phase::Scheduled) },
            Fresh::Available => const { &Past::fresh(Phase::Available) },
            Fresh::AvailableOverdue => const { &Past::fresh(Phase::AvailableOverdue) },
        }
    }
}

impl Past {
    const fn fresh(phase: Phase) -> Past {
        Past {
            phase,
            failures: 0,
            abandonments: 0,
            token: 0,
            last_settle: None,
            error: None,
        }
    }
}

impl TaskRow {
    pub fn past(&self) -> &Past {
        self.past.as_deref().unwrap_or(self.fresh.past())
    }

    pub fn past_mut(&mut self) -> &mut Past {
        let fresh = self.fresh.past();
        self.past.get_or_insert_with(|| Box::new(fresh.clone()))
    }

    /// A past that says no more than its absence is not kept.
    pub fn set_past(&mut self, past: Past) {
        self.fresh = match past.phase {
            Phase::Scheduled => Fresh::Scheduled,
            Phase::AvailableOverdue => Fresh::AvailableOverdue,
            _ => Fresh::Available,
        };
        self.past = None;
        if *self.past() != past {
            self.past = Some(Box::new(past));
        }
    }

    pub(crate) fn enter(&mut self, phase: Phase) {
        let past = self.past().clone();
        self.set_past(Past { phase, ..past });
    }

    /// A waiting task becomes available.
    pub(crate) fn release(&mut self, now: Now) {
        match &mut self.past {
            Some(past) => past.phase = now.available(),
            None => self.fresh = Fresh::Available,
        }
    }

    pub fn state(&self) -> TaskState {
        match self.past().phase {
            Phase::Scheduled => TaskState::Scheduled,
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::AvailableInLine { .. }
            | Phase::AvailableOverdue => TaskState::Available,
            Phase::Running(_) | Phase::RunningFor(..) => TaskState::Running,
            Phase::Retryable { .. } | Phase::RetryableLater { .. } => TaskState::Retryable,
            Phase::Completed(_) => TaskState::Completed,
            Phase::Discarded { .. } | Phase::DiscardedWithPayload { .. } => TaskState::Discarded,
            Phase::Cancelled { .. } | Phase::CancelledForAnother { .. } => TaskState::Cancelled,
            Phase::Pending => TaskState::Pending,
        }
    }

    /// Wall time at which the task was settled for good.
    pub fn finished_ms(&self) -> Option<WallTime> {
        match &self.past().phase {
            Phase::Completed(done) => Some(done.finished_ms),
            Phase::Discarded { finished_ms }
            | Phase::DiscardedWithPayload { finished_ms }
            | Phase::Cancelled { finished_ms, .. }
            | Phase::CancelledForAnother { finished_ms } => Some(*finished_ms),
            _ => None,
        }
    }

    /// Computes the hash anew after a change, keeps and returns it.
    pub(crate) fn rehash(&mut self, scratch: &mut Vec<u8>) -> u128 {
        let hash = hash::of(&Row::Task(Cow::Borrowed(self)), scratch);
        self.hash = hash.to_le_bytes();
        hash
    }

    /// The facts of the task's payload, while the store holds it.
    pub fn payload(&self) -> Option<PayloadFacts> {
        let is_gone = matches!(
            self.past().phase,
            Phase::Completed(_)
                | Phase::Discarded { .. }
                | Phase::CancelledForAnother { .. }
                | Phase::Cancelled {
                    has_payload: false,
                    ..
                }
        );
        (!is_gone).then_some(PayloadFacts {
            seq: self.seq.0,
            bytes: self.payload_bytes as usize,
            hash: self.payload_hash,
        })
    }

    /// Place among the available tasks of its queue. Up to feature level 4, a task that comes back keeps its place.
    pub fn order(&self) -> Order {
        let first_ms = match self.not_before_ms {
            WallTime::NONE => self.created_ms,
            not_before_ms => not_before_ms,
        };
        let since_ms = match self.past().phase {
            // A task that was run before its time.
            Phase::AvailableAgain { since_ms } => first_ms.min(since_ms),
            Phase::AvailableInLine { since_ms } => since_ms,
            Phase::AvailableOverdue => self.created_ms,
            _ => first_ms,
        };
        Order {
            priority: self.priority,
            since_ms,
            seq: self.seq,
        }
    }

    /// Wall time since which a claim could get the task, if one can.
    pub fn available_since_ms(&self) -> WallTime {
        match self.past().phase {
            Phase::AvailableAgain { since_ms } | Phase::AvailableInLine { since_ms } => since_ms,
            _ => self.created_ms.max(self.not_before_ms),
        }
    }

    /// The most bytes that the task takes in an answer; only a `full` one has payload and result.
    pub fn answer_bytes(&self, full: bool) -> u64 {
        let result = match &self.past().phase {
            Phase::Completed(done) => done.result.len(),
            _ => 0,
        };
        let error = self.past().error.as_ref();
        let texts = self.texts.kind.len()
            + self.texts.content_type.len()
            + error.map_or(0, |text| text.len());
        let bytes = match full {
            true => self.payload_bytes as usize + result,
            false => 0,
        };
        (ANSWER_ROW_BYTES + texts + bytes) as u64
    }

    /// Bytes of result and error text, which stay in memory with the row.
    pub fn kept_bytes(&self) -> u64 {
        let past = self.past();
        let result = match &past.phase {
            Phase::Completed(done) => done.result.len(),
            _ => 0,
        };
        (result + past.error.as_ref().map_or(0, |text| text.len())) as u64
    }
}

/// Priority 0 first, then the task that is available longest, then the order of creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Order {
    pub priority: u8,
    pub since_ms: WallTime,
    pub seq: Seq,
}
