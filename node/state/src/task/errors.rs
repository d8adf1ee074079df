//! The errors of a task's last attempts, with their times. Only tasks that have failed have such a row, so the others
//! take no memory for it.

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::failure;
use super::row::TaskRow;
use crate::State;
use crate::clocks::WallTime;
use crate::numbers::Seq;
use limits::{EARLIER_ERROR_BYTES_MAX, ERROR_BYTES_BESIDE, ERRORS_MAX};

/// The feature level from which on the store keeps more than the last error.
const LEVEL: u32 = 4;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorsRow {
    pub seq: Seq,
    /// Oldest first.
    pub errors: Box<[PastError]>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastError {
    pub failed_ms: WallTime,
    /// Empty as long as the row of the task has the text.
    pub text: Box<str>,
}

impl ErrorsRow {
    /// The memory that the row takes, about.
    pub fn bytes(&self) -> u64 {
        let errors = self.errors.iter();
        let bytes = errors.map(|error| error.text.len() as u64 + ERROR_BYTES_BESIDE);
        bytes.sum()
    }
}

impl State {
    /// Notes that a task has failed at a wall time, or is completed. `before` is the error that its row had until then.
    pub(super) fn note_end(
        &mut self,
        seq: Seq,
        before: Option<Box<str>>,
        failed_ms: Option<WallTime>,
    ) {
        if self.feature_level() < LEVEL {
            return;
        }
        let row = self.tables.errors.get(&seq);
        let mut errors = row.map_or_else(Vec::new, |row| row.errors.to_vec());
        if let (Some(last), Some(text)) = (errors.last_mut(), before) {
            let end = text.floor_char_boundary(EARLIER_ERROR_BYTES_MAX);
            last.text = Box::from(&text[..end]);
        }
        errors.extend(failed_ms.map(|failed_ms| PastError {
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
        while tables.errors.bytes() > self.bounds.errors_bytes_max
            && let Some(oldest) = tables.errors.get_min().map(|(seq, _)| *seq)
        {
            tables.errors.take(&oldest, &mut self.scratch);
        }
    }

    pub(super) fn errors(&self, row: &TaskRow) -> Vec<v1::TaskError> {
        let Some(found) = self.tables.errors.get(&row.seq) else {
            return Vec::new();
        };
        let errors = found.errors.iter().map(|error| v1::TaskError {
            failed_ms: error.failed_ms.0,
            message: failure::shown(&error.text),
        });
        let mut errors: Vec<_> = errors.collect();
        if let (Some(last), Some(text)) = (errors.last_mut(), &row.past().error) {
            last.message = failure::shown(text);
        }
        errors
    }

    /// The most bytes that the task takes in an answer; only a `full` one has payload and result.
    pub(super) fn answer_bytes(&self, row: &TaskRow, full: bool) -> u64 {
        let errors = self.tables.errors.get(&row.seq).map_or(0, |found| {
            let last = row.past().error.as_ref();
            found.bytes() + last.map_or(0, |text| text.len() as u64)
        });
        let details = self.details(row.seq).map_or(0, |found| found.bytes());
        row.answer_bytes(full) + errors + details
    }
}
