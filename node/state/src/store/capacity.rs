//! Enforces the store-wide limits. A full store rejects only what would make it fuller.

use super::state::State;
use crate::legacy::legacy_limit_rejection;
use crate::model::{LimitKind, Name, RecordRow, Rejection};

/// The room that new tasks take together.
#[derive(Debug, Default)]
pub struct Footprint {
    pub tasks: u64,
    pub payload_bytes: u64,
    /// Queues that come into being.
    pub queues: usize,
}

impl State {
    pub(crate) fn at_limit(&self, limit: LimitKind, most: u64) -> Rejection {
        match self.feature_level() {
            ..5 => legacy_limit_rejection(limit, most),
            5.. => Rejection::AtLimit { limit, most },
        }
    }

    /// Whether these rows of different keys fit in together, each in place of the key's row so far.
    pub(crate) fn check_record_capacity(
        &self,
        namespace: &Name,
        rows: &[&RecordRow],
    ) -> Result<(), Rejection> {
        let records = &self.tables.records.kept;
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
        let bounds = &self.bounds;
        if count > bounds.records_max.max(before.0) {
            return Err(self.at_limit(LimitKind::Records, bounds.records_max));
        }
        if bytes > bounds.records_bytes_max.max(before.1) {
            return Err(self.at_limit(LimitKind::RecordBytes, bounds.records_bytes_max));
        }
        match rows.is_empty() {
            true => Ok(()),
            false => self.check_namespace_capacity(namespace),
        }
    }

    pub(crate) fn check_capacity(
        &self,
        namespace: &Name,
        room: &Footprint,
    ) -> Result<(), Rejection> {
        let bounds = &self.bounds;
        let full = |limit, most| Err(self.at_limit(limit, most));
        if self.tables.tasks.len() as u64 + room.tasks > bounds.task_rows_max {
            return full(LimitKind::Tasks, bounds.task_rows_max);
        }
        if self.unfinished_payload_bytes() + room.payload_bytes > bounds.payloads_bytes_max {
            return full(LimitKind::PayloadBytes, bounds.payloads_bytes_max);
        }
        if self.index.kept_bytes >= bounds.results_bytes_max {
            return full(LimitKind::ResultBytes, bounds.results_bytes_max);
        }
        if room.queues == 0 {
            return Ok(());
        }
        if self.tables.queues.len() + room.queues > bounds.queues_max {
            return full(LimitKind::Queues, bounds.queues_max as u64);
        }
        self.check_namespace_capacity(namespace)
    }

    /// Takes payloads from tasks that do not run any more, the oldest first, until there is room for this one.
    pub(crate) fn evict_payloads(&mut self, payload_bytes: u64) {
        while self.index.payload_bytes + payload_bytes > self.bounds.payloads_bytes_max
            && let Some((_, seq)) = self.index.ended_with_payload.first().copied()
        {
            self.update(seq, |row| {
                let history = row.history_mut();
                history.phase = history.phase.without_payload();
            });
        }
    }
}
