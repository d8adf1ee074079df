//! Enforces the fixed store-wide limits. Once the store has budgets, only those on the number of queues, schedules and
//! namespaces remain.

use super::state::State;
use crate::legacy::legacy_limit_rejection;
use crate::model::{Feature, LimitKind, Name, RecordRow, Rejection};

/// The capacity that new tasks need together.
#[derive(Debug, Default)]
pub struct Footprint {
    pub tasks: u64,
    pub payload_bytes: u64,
    pub queues: usize,
}

impl State {
    pub(crate) fn check_capacity(
        &self,
        namespace: &Name,
        footprint: &Footprint,
    ) -> Result<(), Rejection> {
        let limits = &self.limits;
        let full = |limit, max| Err(self.at_limit(limit, max));
        if self.tables.tasks.len() as u64 + footprint.tasks > limits.task_rows_max {
            return full(LimitKind::Tasks, limits.task_rows_max);
        }
        if self.unfinished_payload_bytes() + footprint.payload_bytes > limits.payloads_bytes_max {
            return full(LimitKind::PayloadBytes, limits.payloads_bytes_max);
        }
        if self.index.result_bytes >= limits.results_bytes_max {
            return full(LimitKind::ResultBytes, limits.results_bytes_max);
        }
        if footprint.queues == 0 {
            return Ok(());
        }
        if self.tables.queues.len() + footprint.queues > limits.queues_max {
            return full(LimitKind::Queues, limits.queues_max as u64);
        }
        let limit = (LimitKind::NamespaceQueues, limits.queues_max);
        self.check_share(namespace, limit, footprint.queues, |it| it.queues)?;
        self.check_namespace_capacity(namespace)
    }

    /// Checks that these rows fit together, each replacing the current row of its key. The keys must be distinct.
    pub(crate) fn check_record_capacity(
        &self,
        namespace: &Name,
        rows: &[&RecordRow],
    ) -> Result<(), Rejection> {
        let records = &self.tables.records.live;
        let before = (records.len() as u64, self.record_index.bytes);
        let (mut count, mut bytes) = before;
        for row in rows {
            if let Some(old) = records.get((row.namespace.into(), 0, row.key_bytes())) {
                (count, bytes) = (count - 1, bytes - old.bytes());
            }
            if !row.removed {
                (count, bytes) = (count + 1, bytes + row.bytes());
            }
        }
        let limits = &self.limits;
        if count > limits.records_max.max(before.0) {
            return Err(self.at_limit(LimitKind::Records, limits.records_max));
        }
        if bytes > limits.records_bytes_max.max(before.1) {
            return Err(self.at_limit(LimitKind::RecordBytes, limits.records_bytes_max));
        }
        match rows.is_empty() {
            true => Ok(()),
            false => self.check_namespace_capacity(namespace),
        }
    }

    pub(crate) fn at_limit(&self, limit: LimitKind, max: u64) -> Rejection {
        match self.feature_level().has(Feature::TypedErrors) {
            false => legacy_limit_rejection(limit, max),
            true => Rejection::AtLimit { limit, max },
        }
    }

    /// Evicts the payloads of discarded and cancelled tasks, oldest first, until a new payload fits.
    pub(crate) fn evict_payloads(&mut self, payload_bytes: u64) {
        while self.index.payload_bytes + payload_bytes > self.limits.payloads_bytes_max
            && let Some((_, seq)) = self.index.ended_with_payload.first().copied()
        {
            self.drop_payload(seq);
        }
    }
}
