//! Stores the timeouts and progress of tasks.

use super::state::State;
use crate::model::{LeaseTime, LimitKind, Rejection, Seq, TaskRow};

/// The deadline of an attempt without a timeout.
const NO_LIMIT: LeaseTime = LeaseTime(u64::MAX);

impl TaskRow {
    /// Starts the attempt's timeout, and returns its deadline.
    pub(crate) fn start_timeout(&mut self, now: LeaseTime) -> LeaseTime {
        let row = self
            .extras
            .as_mut()
            .and_then(|extras| extras.details.as_mut());
        if let Some(row) = row.filter(|row| row.details.timeout_ms > 0) {
            row.run_until_ms = now.after(row.details.timeout_ms);
        }
        self.run_until_ms()
    }

    /// When the current attempt times out.
    pub(crate) fn run_until_ms(&self) -> LeaseTime {
        match self.details().map(|found| found.run_until_ms) {
            None | Some(LeaseTime::NONE) => NO_LIMIT,
            Some(until_ms) => until_ms,
        }
    }
}

impl State {
    pub(crate) fn check_details_capacity(&self) -> Result<(), Rejection> {
        let max = self.limits.details_bytes_max;
        match self.index.details_bytes < max {
            true => Ok(()),
            false => Err(self.at_limit(LimitKind::DetailsBytes, max)),
        }
    }

    /// If the details limit is reached, the previous progress is kept.
    pub(crate) fn set_progress(&mut self, seq: Seq, progress: &str) {
        if !progress.is_empty() && self.check_details_capacity().is_ok() {
            self.amend_extras(seq, |it| {
                it.details.get_or_insert_default().progress = progress.into()
            });
        }
    }
}
