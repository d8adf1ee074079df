//! Isolates tasks that may crash their worker.
//!
//! When a process dies, all its leases expire together, and the same tasks would meet again until all are
//! dead-lettered. So a task becomes a suspect after repeated expirations, and a worker gets one suspect at a time. Other
//! tasks still run beside it, at worst until they become suspects themselves.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Claim;
use crate::data::State;
use crate::model::{Feature, NamespaceId, Seq, sqs};

/// Deferred suspects return one by one within this time, so a worker that has finished one soon finds the next.
const DEFERRAL_MS_MAX: u64 = 5_000;

impl State {
    /// How many more suspects a worker may claim.
    pub(super) fn suspect_capacity(&self, namespace: NamespaceId, worker: &str) -> usize {
        // SQS consumers have no names of their own, and retry by letting a lease expire.
        let is_process = !worker.is_empty() && !worker.starts_with(sqs::WORKER_PREFIX);
        match is_process && self.feature_level().has(Feature::CrashIsolation) {
            true => usize::from(!self.index.runs_suspect(namespace, worker)),
            false => usize::MAX,
        }
    }

    /// Whether the claim would have to defer a suspect.
    pub fn defers_suspects(&self, claim: &Claim) -> bool {
        let namespace = self.index.namespace(&claim.namespace);
        !self.index.suspects.is_empty()
            && namespace
                .is_some_and(|namespace| self.suspect_capacity(namespace, &claim.worker) == 0)
    }

    /// Delays a suspect that a claim could not take, so that it does not block the tasks behind it.
    pub(super) fn defer(&mut self, seq: Seq) {
        let jitter = xxh3_64_with_seed(&seq.0.to_le_bytes(), self.revision());
        let delayed = self.now().retryable(1 + jitter % DEFERRAL_MS_MAX);
        self.update(seq, |row| row.history_mut().phase = delayed);
    }
}
