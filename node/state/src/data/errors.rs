//! Keeps the errors of the last attempts of each task.

use super::state::State;
use crate::model::{AttemptError, Direction, ErrorsRow, Feature, Part, QueueId, Seq, WallTime};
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
        self.set_errors(ErrorsRow { seq, errors });
        while self.tables.errors.bytes() > self.limits.errors_bytes_max
            && let Some((oldest, _)) = self.tables.errors.get_min()
            && let Some(task) = self.tables.tasks.get(*oldest)
        {
            self.take_errors(task.queue, task.seq);
        }
    }

    /// The task must exist.
    pub(super) fn set_errors(&mut self, row: ErrorsRow) {
        let Some(queue) = self.tables.tasks.get(row.seq).map(|task| task.queue) else {
            return;
        };
        self.index.queues[queue]
            .error_histories
            .track(Direction::Add, row.seq);
        self.index
            .charge(Direction::Add, queue, Part::History, row.bytes());
        if let Some(before) = self.tables.errors.set(row, &mut self.scratch) {
            self.index
                .charge(Direction::Remove, queue, Part::History, before.bytes());
        }
    }

    pub(crate) fn take_errors(&mut self, queue: QueueId, seq: Seq) {
        if let Some(row) = self.tables.errors.take(&seq, &mut self.scratch) {
            self.index.queues[queue]
                .error_histories
                .track(Direction::Remove, seq);
            self.index
                .charge(Direction::Remove, queue, Part::History, row.bytes());
        }
    }
}
