//! Parked claims, indexed by arrival, queue and deadline.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::grant::ClaimKey;
use super::{QueueKey, Waiter};

#[derive(Default)]
pub struct Parked {
    /// Keyed by arrival order.
    waiters: BTreeMap<u64, Waiter>,
    by_queue: BTreeMap<QueueKey, BTreeSet<u64>>,
    by_deadline: BTreeSet<(Instant, u64)>,
}

impl Parked {
    pub fn count(&self) -> usize {
        self.waiters.len()
    }

    pub fn insert(&mut self, id: u64, waiter: Waiter) {
        for queue in &waiter.claim.queues {
            let key = (waiter.claim.namespace.clone(), queue.clone());
            self.by_queue.entry(key).or_default().insert(id);
        }
        self.by_deadline.insert((waiter.deadline, id));
        self.waiters.insert(id, waiter);
    }

    pub fn remove(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.waiters.remove(&id)?;
        self.by_deadline.remove(&(waiter.deadline, id));
        for queue in &waiter.claim.queues {
            let key = (waiter.claim.namespace.clone(), queue.clone());
            if let Some(ids) = self.by_queue.get_mut(&key) {
                ids.remove(&id);
                if ids.is_empty() {
                    self.by_queue.remove(&key);
                }
            }
        }
        Some(waiter)
    }

    /// Removes the claim that has waited longest for a queue.
    pub fn take_first(&mut self, queue: &QueueKey) -> Option<(u64, Waiter)> {
        let id = *self.by_queue.get(queue)?.first()?;
        Some((id, self.remove(id)?))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_deadline.first().map(|(at, _)| *at)
    }

    pub fn take_expired(&mut self, now: Instant) -> Option<Waiter> {
        let (at, id) = self.by_deadline.first().copied()?;
        (at <= now).then(|| self.remove(id)).flatten()
    }

    pub fn take_all(&mut self) -> impl Iterator<Item = Waiter> + use<> {
        std::mem::take(self).waiters.into_values()
    }

    pub fn take_same(&mut self, claim: &ClaimKey) -> Vec<(u64, Waiter)> {
        self.take_if(|waiter| waiter.call.claim() == claim)
    }

    /// Removes the claims whose callers have disconnected.
    pub fn sweep(&mut self) {
        drop(self.take_if(|waiter| waiter.reply.is_closed()));
    }

    fn take_if(&mut self, is_wanted: impl Fn(&Waiter) -> bool) -> Vec<(u64, Waiter)> {
        let wanted = self.waiters.iter().filter(|(_, waiter)| is_wanted(waiter));
        let ids: Vec<u64> = wanted.map(|(id, _)| *id).collect();
        let taken = ids.into_iter().map(|id| Some((id, self.remove(id)?)));
        taken.flatten().collect()
    }
}
