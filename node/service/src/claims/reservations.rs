//! Reserves available tasks for claims in flight, so that one new task does not wake every waiter.

use std::collections::HashSet;

use super::QueueKey;
use crate::fast_map::FastMap;

/// Tasks that a claim in flight will probably get.
pub struct Reservation {
    pub queue: QueueKey,
    tasks: u64,
    /// Whether the tasks were reserved before they were created.
    is_early: bool,
}

#[derive(Default)]
pub struct Reservations {
    reserved: FastMap<QueueKey, u64>,
    /// Queues where an early claim recently got nothing, because creates are rejected or the queue is paused or
    /// limited.
    mispredicted: HashSet<QueueKey>,
}

impl Reservations {
    pub fn left(&self, queue: &QueueKey, available: u64) -> u64 {
        available.saturating_sub(self.reserved.get(queue).copied().unwrap_or(0))
    }

    pub fn reserve(&mut self, queue: QueueKey, tasks: u64, is_early: bool) -> Reservation {
        *self.reserved.entry(queue.clone()).or_default() += tasks;
        Reservation {
            queue,
            tasks,
            is_early,
        }
    }

    /// Ends a reservation. `got_none` means that the claim returned no tasks.
    pub fn end(&mut self, reservation: Reservation, got_none: bool) {
        if let Some(reserved) = self.reserved.get_mut(&reservation.queue) {
            *reserved = reserved.saturating_sub(reservation.tasks);
            if *reserved == 0 {
                self.reserved.remove(&reservation.queue);
            }
        }
        if reservation.is_early && got_none {
            self.mispredicted.insert(reservation.queue);
        }
    }

    /// Whether tasks may be reserved before they are created.
    pub fn may_reserve_early(&self, queue: &QueueKey) -> bool {
        !self.mispredicted.contains(queue)
    }

    pub fn reset_predictions(&mut self) {
        self.mispredicted.clear();
    }
}
