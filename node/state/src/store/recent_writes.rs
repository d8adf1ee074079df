//! Keeps the outcomes of recent transactions, so that a retry gets the outcome of the first attempt.

use std::borrow::Cow;

use super::state::State;
use crate::format::Row;
use crate::model::{LeaseTime, WriteRow};
use limits::WRITE_REMEMBERED_MS;

impl State {
    pub(crate) fn remembered(&self, id: &[u8; 16]) -> Option<&WriteRow> {
        let rows = &self.tables.records.writes;
        self.record_index.remembered.find(rows, id)
    }

    /// The row is newer than all others.
    pub(crate) fn remember(&mut self, row: WriteRow) {
        self.change_hash(&Row::Write(Cow::Borrowed(&row)), u128::wrapping_add);
        let records = &mut self.tables.records;
        self.record_index.remembered.add(&row, records.writes.len());
        records.writes.push_back(row);
    }

    pub(crate) fn expire_recent_writes(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.tables.records.writes.front();
            if first.is_none_or(|row| expires_at(row) > self.now().lease_time_ms) {
                return;
            }
            let Some(row) = self.tables.records.writes.pop_front() else {
                return;
            };
            self.change_hash(&Row::Write(Cow::Borrowed(&row)), u128::wrapping_sub);
            self.record_index.remembered.remove_first(&row);
        }
    }

    /// The lease time at which all writes can be compacted at once. While others come, their entries forget the
    /// old ones.
    pub(crate) fn recent_writes_expire_at(&self) -> Option<LeaseTime> {
        self.tables.records.writes.back().map(expires_at)
    }
}

fn expires_at(row: &WriteRow) -> LeaseTime {
    row.lease_time_ms.after(WRITE_REMEMBERED_MS)
}
