//! Keeps the errors of the last attempts of each task.

use super::state::State;
use crate::model::{AttemptError, ErrorsRow, Feature, Seq, WallTime};
use limits::{EARLIER_ERROR_BYTES_MAX, ERRORS_MAX};

impl State {
    /// Updates the error history after a failure at `failed_ms`, or after a completion. `before` is the task's previous
    /// error.
    pub(crate) fn record_outcome(
        &mut self,
        seq: Seq,
        before: Option<Box<str>>,
        failed_ms: Option<WallTime>,
    ) {
        if !self.feature_level().has(Feature::ErrorHistory) {
            return;
        }
        let row = self.tables.errors.get(&seq);
        let mut errors = row.map_or_else(Vec::new, |row| row.errors.to_vec());
        if let (Some(last), Some(text)) = (errors.last_mut(), before) {
            let end = text.floor_char_boundary(EARLIER_ERROR_BYTES_MAX);
            last.text = Box::from(&text[..end]);
        }
        errors.extend(failed_ms.map(|failed_ms| AttemptError {
            failed_ms,
            text: "".into(),
        }));
        if errors.is_empty() {
            return;
        }
        errors.drain(..errors.len().saturating_sub(ERRORS_MAX));
        let errors = errors.into();
        let tables = &mut self.tables;
        tables
            .errors
            .set(ErrorsRow { seq, errors }, &mut self.scratch);
        while tables.errors.bytes() > self.limits.errors_bytes_max
            && let Some(oldest) = tables.errors.get_min().map(|(seq, _)| *seq)
        {
            tables.errors.take(&oldest, &mut self.scratch);
        }
    }
}
