//! Keeps the errors of the last attempts of each task.

use std::sync::Arc;

use super::state::State;
use crate::model::{AttemptError, AttemptStart, Feature, LastError, Seq, WallTime};
use limits::{EARLIER_ERROR_BYTES_MAX, ERRORS_MAX};

impl State {
    /// Records that the task's attempt has failed or completed. `before` is the task's previous error.
    pub(crate) fn end_attempt(&mut self, seq: Seq, before: Option<LastError>, failed: bool) {
        let now_ms = self.now().wall_time_ms;
        let row = self.tables.tasks.get(seq);
        let started = row.and_then(|row| Some((row.queue, row.history().start.as_ref()?)));
        if let Some((queue, start)) = started {
            let times = self.index.queues[queue].times.get_or_insert_default();
            times.runs.record(now_ms.since(start.started_ms));
        }
        let start = started.filter(|_| failed).map(|(_, start)| start.clone());
        self.update_errors(seq, before, failed.then_some(now_ms), start);
    }

    /// Updates the error history after a change of the task's error that ends no attempt.
    pub(crate) fn record_outcome(
        &mut self,
        seq: Seq,
        before: Option<LastError>,
        failed_ms: Option<WallTime>,
    ) {
        self.update_errors(seq, before, failed_ms, None);
    }

    fn update_errors(
        &mut self,
        seq: Seq,
        before: Option<LastError>,
        failed_ms: Option<WallTime>,
        start: Option<Arc<AttemptStart>>,
    ) {
        if !self.feature_level().has(Feature::ErrorHistory) {
            return;
        }
        let mut errors = self
            .row(seq)
            .map_or_else(Vec::new, |row| row.errors().to_vec());
        if let (Some(last), Some(text)) = (errors.last_mut(), before) {
            let end = text.floor_char_boundary(EARLIER_ERROR_BYTES_MAX);
            last.text = Box::from(&text[..end]);
        }
        errors.extend(failed_ms.map(|failed_ms| AttemptError {
            failed_ms,
            text: "".into(),
            start,
        }));
        if errors.is_empty() {
            return;
        }
        errors.drain(..errors.len().saturating_sub(ERRORS_MAX));
        self.amend_extras(seq, |extras| extras.errors = Some(errors.into()));
        while self.index.errors_bytes > self.limits.errors_bytes_max
            && let Some(oldest) = (self.index.queues.iter())
                .filter_map(|it| it.error_histories.after(0).next())
                .min()
        {
            self.take_errors(oldest);
        }
    }

    pub(crate) fn take_errors(&mut self, seq: Seq) {
        self.amend_extras(seq, |extras| extras.errors = None);
    }
}
