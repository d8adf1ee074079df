//! Isolates tasks that may crash their worker.
//!
//! When a process dies, all its leases expire together, and the same tasks would meet again until all are
//! dead-lettered. So a task becomes a suspect after repeated expirations, and a worker gets one suspect at a time. Other
//! tasks still run beside it, at worst until they become suspects themselves. New progress excuses a task's earlier
//! expirations.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Claim;
use crate::data::State;
use crate::model::{Delay, Feature, NamespaceId, Phase, Seq, sqs};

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
        let (now, wait_ms) = (self.now(), 1 + jitter % DEFERRAL_MS_MAX);
        let delayed = match now.level.has(Feature::ProgressClearsSuspects) {
            true => Phase::Retryable(Delay::Isolation(now.delay_time_ms.after(wait_ms))),
            false => now.retryable(wait_ms),
        };
        self.update(seq, |row| row.history_mut().phase = delayed);
    }

    /// Excuses the task's lease expirations if `progress` is new. A task that starts over and crashes halfway also
    /// reports progress, so this ends at half of its allowed expirations, while the tasks beside it have some left.
    pub(super) fn excuse_expirations(&mut self, seq: Seq, progress: &str) {
        if progress.is_empty() || !self.feature_level().has(Feature::ProgressClearsSuspects) {
            return;
        }
        let is_excusable = self.tables.tasks.get(seq).is_some_and(|row| {
            let history = row.history();
            history.excused_expirations < history.lease_expirations
                && 2 * u32::from(history.lease_expirations) < self.max_lease_expirations(row)
                && row.details().is_none_or(|it| *it.progress != *progress)
        });
        if is_excusable {
            self.update(seq, |row| {
                let history = row.history_mut();
                history.excused_expirations = history.lease_expirations;
            });
        }
    }
}
