//! Starts a new incarnation (the cluster's epoch) after a restore or a recovery from quorum loss.

use crate::data::State;
use crate::model::{LogPosition, Seq, TaskRow};

impl State {
    /// Prepares the state for the first member of a later incarnation. `at` is the last applied entry, renumbered under
    /// that incarnation. Only the following changes:
    ///
    /// - Running tasks become available at the revision of `at`, without counting an attempt or a lease expiration.
    ///   Their tokens become invalid, and a retried claim gets other tasks.
    /// - Record leases end, which deletes records that were tied to their lease. Other records keep their revisions.
    /// - Watchers must list their records again.
    /// - The store's revision becomes that of `at`: above all earlier incarnations, and below all later revisions and
    ///   tokens.
    /// - `member_id` counts as allocated, so new member ids are higher.
    /// - Member id reservations of earlier incarnations are dropped.
    ///
    /// The clocks and the data that makes creates and settles idempotent are preserved.
    pub fn rewrite(&mut self, at: LogPosition, member_id: u64) {
        let meta = &mut self.tables.meta;
        meta.revision = at.revision();
        meta.reservations.clear();
        self.note_members([member_id]);
        let running: Vec<Seq> = self.index.leases.iter().map(|(_, seq)| *seq).collect();
        let now = self.now();
        for seq in running {
            match self.row(seq).is_some_and(TaskRow::is_stopping) {
                true => self.let_go(seq),
                false => _ = self.update(seq, |row| row.history_mut().phase = now.available()),
            }
            self.stop_if_result_is_missing(seq);
        }
        self.advance_workflows();
        self.reset_record_leases();
    }
}
