//! Keeps the outcomes of recent transactions, so that a retry gets the outcome of the first attempt.

use super::state::State;
use crate::index::recent_writes;
use crate::model::{Direction, LeaseTime, Part, WriteOutcome, WriteRow, charge};
use limits::WRITE_RETENTION_MS;

impl State {
    pub(crate) fn recent_write(&self, id: &[u8; 16]) -> Option<&WriteRow> {
        let rows = &self.tables.records.writes;
        self.record_index.recent_writes.find(rows, id)
    }

    /// The row must be newer than all others.
    pub(crate) fn add_recent_write(&mut self, row: WriteRow) {
        self.change_hash(&row.row(), u128::wrapping_add);
        self.charge_write(Direction::Add, &row);
        let records = &mut self.tables.records;
        self.record_index
            .recent_writes
            .add(&row, records.writes.len());
        records.writes.push_back(row);
    }

    pub(crate) fn expire_recent_writes(&mut self) {
        for _ in 0..self.limits.tick_items_max {
            let first = self.tables.records.writes.front();
            if first.is_none_or(|row| expires_at(row) > self.now().lease_time_ms) {
                return;
            }
            self.take_oldest_write();
        }
    }

    /// Drops the outcomes of the namespaces that the store does not own. A row names its namespace only if that is
    /// charged for it. Of the other rows, a rejection may name a task or a key, so those go too.
    pub(crate) fn drop_foreign_writes(&mut self) {
        let rows = Vec::from_iter(std::iter::from_fn(|| self.take_oldest_write()));
        for row in rows {
            let is_rejection = matches!(row.outcome, WriteOutcome::Rejected(_));
            if row.namespace.map_or(!is_rejection, |id| self.owns(id)) {
                self.add_recent_write(row);
            }
        }
    }

    fn take_oldest_write(&mut self) -> Option<WriteRow> {
        let row = self.tables.records.writes.pop_front()?;
        self.change_hash(&row.row(), u128::wrapping_sub);
        self.charge_write(Direction::Remove, &row);
        self.record_index.recent_writes.remove_first(&row);
        Some(row)
    }

    fn charge_write(&mut self, direction: Direction, row: &WriteRow) {
        let bytes = charge::OUTCOME_BYTES + recent_writes::bytes(row);
        self.index
            .accounts
            .charge(direction, row.namespace, Part::Outcomes, bytes);
    }

    /// When the newest outcome expires, so that an idle store drops all of them with one entry. On a busy store,
    /// regular entries drop them as they expire.
    pub(crate) fn recent_writes_expire_at(&self) -> Option<LeaseTime> {
        self.tables.records.writes.back().map(expires_at)
    }
}

fn expires_at(row: &WriteRow) -> LeaseTime {
    row.lease_time_ms.after(WRITE_RETENTION_MS)
}
