//! Moves records as time passes: leases run out, records end.

use super::row::RecordRow;
use crate::State;

impl State {
    pub(crate) fn end_leases(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.record_index.leases.first();
            match first.filter(|row| row.lease(&self.tables.meta).is_none()) {
                Some(row) => self.end_lease(&row.clone()),
                None => return,
            }
        }
    }

    pub(super) fn end_lease(&mut self, leased: &RecordRow) {
        self.set_record(leased.without_lease(self.revision()));
    }

    pub(crate) fn end_records(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.record_index.ends.first();
            match first.filter(|row| !row.stands(&self.tables.meta)) {
                Some(row) => {
                    let mark = row.mark(self.revision());
                    self.set_record(mark);
                }
                None => return,
            }
        }
    }
}
