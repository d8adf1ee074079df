//! Returns a task that its worker has no handler for, as in a rolling update that adds a kind of task.

use crate::data::State;
use crate::model::{History, QueueId, Seq, Unhandled, failure};

impl History {
    /// Adds another release to those in a row so far.
    pub(super) fn next_unhandled(&self, delay_ms: u64) -> Unhandled {
        let before = self.unhandled();
        let delay_s = u16::try_from(delay_ms.div_ceil(1_000)).unwrap_or(u16::MAX);
        Unhandled {
            waited_s: before.waited_s.saturating_add(delay_s),
            has_started: before.has_started || self.lease_expirations > 0,
        }
    }
}

impl State {
    /// Makes the claim of a task that was just released count for neither rate limits nor expiration.
    pub(super) fn undo_start(&mut self, queue: QueueId, seq: Seq) {
        self.refund_start(queue, seq);
        self.update(seq, |row| {
            let (has_expiration, has_failed) =
                (row.expires_ms().is_some(), !row.errors().is_empty());
            let history = row.history_mut();
            if has_expiration && !history.unhandled().has_started {
                // Only a task without a token can expire.
                history.token = 0;
            }
            if !has_failed {
                history
                    .error
                    .get_or_insert_with(|| failure::NO_HANDLER.into());
            }
        });
    }
}
