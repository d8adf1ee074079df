//! Limits the long polls in flight, so that they leave room in the call stream for other calls.
//!
//! Each kind of wait has its own lane of slots. While a lane is more than half full, its long polls are shortened and
//! repeated, so that every queued wait gets a turn.

use std::any::Any;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::method::Method;
use crate::v1;

/// Together, the lanes take less than two thirds of the stream's calls.
#[derive(Debug)]
pub(crate) struct Lanes {
    claims: Lane,
    /// Result waits and watches.
    reads: Lane,
    transactions: Lane,
    /// A wait that finds its lane full checks here, without long polling, when it begins and when it ends.
    pub probes: Lane,
}

impl Lanes {
    pub fn new() -> Lanes {
        Lanes {
            claims: Lane::new(256, 1_000),
            reads: Lane::new(256, 1_000),
            // Each poll that times out is a write to the store's log.
            transactions: Lane::new(96, 100),
            probes: Lane::new(64, 1_000),
        }
    }

    pub fn of<Q: Method>(&self) -> &Lane {
        match Q::PATH {
            v1::ClaimRequest::PATH => &self.claims,
            v1::WriteRequest::PATH => &self.transactions,
            _ => &self.reads,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Lane {
    slots: Semaphore,
    size: usize,
    /// Limits how far long polls are shortened.
    polls_per_second: usize,
    /// Requests in flight or queued.
    demand: AtomicUsize,
}

/// Counts as demand until it is dropped, which also frees the slot.
pub(crate) struct Slot<'a> {
    lane: &'a Lane,
    permit: Option<SemaphorePermit<'a>>,
}

impl Lane {
    fn new(size: usize, polls_per_second: usize) -> Lane {
        Lane {
            slots: Semaphore::new(size),
            size,
            polls_per_second,
            demand: AtomicUsize::new(0),
        }
    }

    /// Takes a slot, or queues for one until `end` if that is given.
    pub async fn acquire(&self, end: Option<Instant>) -> Option<Slot<'_>> {
        self.demand.fetch_add(1, Ordering::Relaxed);
        let mut slot = Slot {
            lane: self,
            permit: self.slots.try_acquire().ok(),
        };
        if slot.permit.is_none() {
            slot.permit = Some(timeout_at(end?, self.slots.acquire()).await.ok()?.ok()?);
        }
        Some(slot)
    }
}

impl Slot<'_> {
    /// Returns the longest poll that may be made now.
    pub fn poll_max(&self) -> Duration {
        let lane = self.lane;
        let demand = lane.demand.load(Ordering::Relaxed);
        if demand <= lane.size / 2 {
            return Duration::MAX;
        }
        let rate = demand.max(lane.size).min(lane.polls_per_second);
        Duration::from_secs(lane.size as u64) / rate as u32
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.lane.demand.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Whether the response to a long poll lacks what it waits for.
pub(crate) fn is_pending(response: &dyn Any) -> bool {
    let is_unfinished = |task: &v1::Task| task.finished_ms == 0;
    let has_no_task = |claimed: &v1::ClaimResponse| claimed.tasks.is_empty();
    let has_no_change = |page: &v1::ChangesResponse| page.changes.is_empty() && !page.more;
    let is_blocked = |written: &v1::WriteResponse| !written.done;
    response.downcast_ref().is_some_and(is_unfinished)
        || response.downcast_ref().is_some_and(has_no_task)
        || response.downcast_ref().is_some_and(has_no_change)
        || response.downcast_ref().is_some_and(is_blocked)
}
