//! Parked claims, indexed by arrival, namespace, queue and deadline.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::grant::ClaimKey;
use super::{QueueKey, Waiter};
use state::model::Name;

/// A claim counts once against the limit of waiting claims for each such number of queues, because each takes memory.
const QUEUES_PER_SLOT: usize = 16;

#[derive(Default)]
pub struct Parked {
    slots: usize,
    /// Keyed by arrival order.
    waiters: BTreeMap<u64, Waiter>,
    by_namespace: BTreeMap<Name, Namespace>,
    by_deadline: BTreeSet<(Instant, u64)>,
}

#[derive(Default)]
struct Namespace {
    slots: usize,
    by_queue: BTreeMap<Name, BTreeSet<u64>>,
}

impl Parked {
    pub fn count(&self) -> usize {
        self.waiters.len()
    }

    pub fn slots(&self) -> usize {
        self.slots
    }

    pub fn insert(&mut self, id: u64, waiter: Waiter) {
        let namespace = self.by_namespace.entry(waiter.claim.namespace.clone());
        let namespace = namespace.or_default();
        namespace.slots += slots(&waiter);
        self.slots += slots(&waiter);
        for queue in &waiter.claim.queues {
            namespace
                .by_queue
                .entry(queue.clone())
                .or_default()
                .insert(id);
        }
        self.by_deadline.insert((waiter.deadline, id));
        self.waiters.insert(id, waiter);
    }

    pub fn remove(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.waiters.remove(&id)?;
        self.by_deadline.remove(&(waiter.deadline, id));
        let namespace = self.by_namespace.get_mut(&waiter.claim.namespace)?;
        namespace.slots -= slots(&waiter);
        self.slots -= slots(&waiter);
        if namespace.slots == 0 {
            self.by_namespace.remove(&waiter.claim.namespace);
            return Some(waiter);
        }
        for queue in &waiter.claim.queues {
            if let Some(ids) = namespace.by_queue.get_mut(queue) {
                ids.remove(&id);
                if ids.is_empty() {
                    namespace.by_queue.remove(queue);
                }
            }
        }
        Some(waiter)
    }

    /// Removes the claim that has waited longest for a queue.
    pub fn take_first(&mut self, (namespace, queue): &QueueKey) -> Option<(u64, Waiter)> {
        let id = *self
            .by_namespace
            .get(namespace)?
            .by_queue
            .get(queue)?
            .first()?;
        Some((id, self.remove(id)?))
    }

    pub fn queues(&self) -> Vec<QueueKey> {
        let namespaces = self.by_namespace.iter();
        let keys = namespaces.flat_map(|(namespace, waiting)| {
            let queues = waiting.by_queue.keys();
            queues.map(|queue| (namespace.clone(), queue.clone()))
        });
        keys.collect()
    }

    /// Removes the oldest claim of the namespace with the most.
    pub fn take_from_fullest_namespace(&mut self) -> Option<Waiter> {
        let fullest = self.by_namespace.values().max_by_key(|one| one.slots)?;
        let id = *fullest
            .by_queue
            .values()
            .filter_map(BTreeSet::first)
            .min()?;
        self.remove(id)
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

fn slots(waiter: &Waiter) -> usize {
    waiter.claim.queues.len().div_ceil(QUEUES_PER_SLOT).max(1)
}
