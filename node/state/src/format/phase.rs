//! The stored form of a task's phase, and of whether it has its payload.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{
    Availability, CancelCause, Completion, Delay, DelayTime, LeaseHolder, LeaseTime, Phase,
    RunningLease, WallTime,
};

/// Up to feature level 10, each combination has its own variant. It must keep that, because rows are hashed.
#[derive(Serialize, Deserialize)]
pub(super) enum StoredPhase<'a> {
    Scheduled,
    Available,
    Running(Lease<'a>),
    Retryable(WallTime),
    Completed(Cow<'a, Completion>),
    Discarded(WallTime),
    AvailableAgain(WallTime),
    Backoff(DelayTime),
    DiscardedWithPayload(WallTime),
    Cancelled(WallTime, bool),
    Replaced(WallTime),
    Pending,
    Requeued(WallTime),
    AvailableOverdue,
    RunningFor(Lease<'a>, u32),
    CompletedWithPayload(Cow<'a, Completion>),
    RunningWithoutPayload(Lease<'a>, u32),
    /// All that later levels add.
    Other(Cow<'a, Phase>, bool),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Lease<'a>(LeaseTime, Cow<'a, Arc<LeaseHolder>>, u32);

impl StoredPhase<'_> {
    pub fn of(phase: &Phase, has_payload: bool) -> StoredPhase<'_> {
        use StoredPhase::*;
        match (phase, has_payload) {
            (Phase::Scheduled, true) => Scheduled,
            (Phase::Available(Availability::First), true) => Available,
            (Phase::Available(Availability::Overdue), true) => AvailableOverdue,
            (Phase::Available(Availability::InPlace(since)), true) => AvailableAgain(*since),
            (Phase::Available(Availability::Requeued(since)), true) => Requeued(*since),
            (Phase::Running(it), _) if !it.is_stopping => {
                let lease = Lease(it.deadline_ms, Cow::Borrowed(&it.holder), it.position);
                match (it.granted_ms, has_payload) {
                    (0, true) => Running(lease),
                    (granted_ms, true) => RunningFor(lease, granted_ms),
                    (granted_ms, false) => RunningWithoutPayload(lease, granted_ms),
                }
            }
            (Phase::Retryable(Delay::WallClock(due)), true) => Retryable(*due),
            (Phase::Retryable(Delay::Backoff(until)), true) => Backoff(*until),
            (Phase::Completed(done), true) => CompletedWithPayload(Cow::Borrowed(done)),
            (Phase::Completed(done), false) => Completed(Cow::Borrowed(done)),
            (Phase::Discarded { finished_ms }, true) => DiscardedWithPayload(*finished_ms),
            (Phase::Discarded { finished_ms }, false) => Discarded(*finished_ms),
            (Phase::Cancelled { finished_ms, cause }, _) if *cause == CancelCause::User => {
                Cancelled(*finished_ms, has_payload)
            }
            (Phase::Cancelled { finished_ms, cause }, false) if *cause == CancelCause::Replaced => {
                Replaced(*finished_ms)
            }
            (Phase::Pending, true) => Pending,
            _ => Other(Cow::Borrowed(phase), has_payload),
        }
    }

    /// Also returns whether the task has its payload.
    pub fn into_phase(self) -> (Phase, bool) {
        use StoredPhase::*;
        let running = |Lease(deadline_ms, holder, position), granted_ms| {
            Phase::Running(RunningLease {
                granted_ms,
                ..RunningLease::new(deadline_ms, holder.into_owned(), position)
            })
        };
        let cancelled = |finished_ms, cause| Phase::Cancelled { finished_ms, cause };
        match self {
            Scheduled => (Phase::Scheduled, true),
            Available => (Phase::Available(Availability::First), true),
            AvailableOverdue => (Phase::Available(Availability::Overdue), true),
            AvailableAgain(since) => (Phase::Available(Availability::InPlace(since)), true),
            Requeued(since) => (Phase::Available(Availability::Requeued(since)), true),
            Running(lease) => (running(lease, 0), true),
            RunningFor(lease, granted_ms) => (running(lease, granted_ms), true),
            RunningWithoutPayload(lease, granted_ms) => (running(lease, granted_ms), false),
            Retryable(due) => (Phase::Retryable(Delay::WallClock(due)), true),
            Backoff(until) => (Phase::Retryable(Delay::Backoff(until)), true),
            CompletedWithPayload(done) => (Phase::Completed(done.into_owned()), true),
            Completed(done) => (Phase::Completed(done.into_owned()), false),
            DiscardedWithPayload(finished_ms) => (Phase::Discarded { finished_ms }, true),
            Discarded(finished_ms) => (Phase::Discarded { finished_ms }, false),
            Cancelled(at, has_payload) => (cancelled(at, CancelCause::User), has_payload),
            Replaced(at) => (cancelled(at, CancelCause::Replaced), false),
            Pending => (Phase::Pending, true),
            Other(phase, has_payload) => (phase.into_owned(), has_payload),
        }
    }
}
