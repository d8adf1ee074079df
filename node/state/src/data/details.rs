//! Stores labels, timeouts and progress.

use std::sync::Arc;

use super::state::State;
use crate::model::{DetailsRow, LeaseTime, LimitKind, Rejection, Seq};

/// The deadline of an attempt without a timeout.
const NO_LIMIT: LeaseTime = LeaseTime(u64::MAX);

impl State {
    pub(crate) fn details(&self, seq: Seq) -> Option<&Arc<DetailsRow>> {
        self.tables.details.get(&seq)
    }

    pub(crate) fn has_labels(&self, seq: Seq, labels: &[String]) -> bool {
        if labels.is_empty() {
            return true;
        }
        let Some(found) = self.details(seq) else {
            return false;
        };
        let has = |label: &String| found.details.labels.iter().any(|own| **own == **label);
        labels.iter().all(has)
    }

    pub(crate) fn check_details_capacity(&self) -> Result<(), Rejection> {
        let max = self.limits.details_bytes_max;
        match self.tables.details.bytes() < max {
            true => Ok(()),
            false => Err(self.at_limit(LimitKind::DetailsBytes, max)),
        }
    }

    /// Adds the details of a task that was just created or loaded.
    pub(crate) fn insert_details(&mut self, row: DetailsRow) {
        let seq = row.seq;
        self.set_details(row);
        self.index_expiration(seq);
    }

    pub(crate) fn set_details(&mut self, row: DetailsRow) {
        let (seq, after) = (row.seq, row.charge());
        let before = self.tables.details.set(row, &mut self.scratch);
        self.recharge(seq, before.map_or(0, |row| row.charge()), after);
    }

    /// Starts the attempt's timeout, and returns its deadline.
    pub(crate) fn start_attempt(&mut self, seq: Seq) -> LeaseTime {
        let details = self.details(seq);
        let Some(found) = details.filter(|found| found.details.timeout_ms > 0) else {
            return NO_LIMIT;
        };
        let run_until_ms = self.now().lease_time_ms.after(found.details.timeout_ms);
        self.set_details(DetailsRow {
            run_until_ms,
            ..DetailsRow::clone(found)
        });
        run_until_ms
    }

    /// When the current attempt times out.
    pub(crate) fn run_until_ms(&self, seq: Seq) -> LeaseTime {
        match self.details(seq).map(|found| found.run_until_ms) {
            None | Some(LeaseTime::NONE) => NO_LIMIT,
            Some(until_ms) => until_ms,
        }
    }

    /// If the details limit is reached, the previous progress is kept.
    pub(crate) fn set_progress(&mut self, seq: Seq, progress: &str) {
        if progress.is_empty() || self.check_details_capacity().is_err() {
            return;
        }
        let before = self.details(seq);
        let before = before.map_or_else(DetailsRow::default, |row| DetailsRow::clone(row));
        self.set_details(DetailsRow {
            seq,
            progress: progress.into(),
            ..before
        });
    }
}
