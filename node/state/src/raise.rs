//! Changes to an existing state when its feature level rises. A member that loads the state later has to come
//! to the same, so only rows and what follows from them may change.

use std::sync::Arc;

use super::State;
use super::numbers::{NamespaceId, QueueId};
use super::task::rules::{Rules, RulesRow};

impl State {
    /// A level below the current one changes nothing: levels only rise.
    pub(super) fn raise(&mut self, level: u32) {
        let before = self.feature_level();
        self.tables.meta.feature_level = before.max(level);
        if before < 5 && level >= 5 {
            self.count_starts_anew(before);
            self.note_results();
            let queues: Vec<QueueId> = self.tables.queues.keys().copied().collect();
            for queue in queues {
                self.forget_empty_queue(queue);
            }
            let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
            for namespace in namespaces {
                self.note_empty(namespace);
            }
        }
        if before < 6 && level >= 6 {
            // FIFO groups get their concurrency limit of one.
            let rows: Vec<Arc<RulesRow>> = self.tables.rules.values().cloned().collect();
            for row in rows.into_iter().filter(|row| row.rules.0.ordered) {
                self.set_rules(RulesRow::clone(&row));
            }
        }
    }

    /// Rules have another meaning from now on.
    fn count_starts_anew(&mut self, before: u32) {
        let (now_ms, level) = (self.tables.meta.delay_time_ms, self.feature_level());
        let rows: Vec<Arc<RulesRow>> = self.tables.rules.values().cloned().collect();
        for row in rows {
            let rate = |level| Rules::new(&row, &self.bounds, level).rate;
            let starts = match (rate(before), rate(level)) {
                (Some(before), Some(rate)) => row.starts.under(before, rate, now_ms),
                _ => row.starts.clone(),
            };
            let row = RulesRow::clone(&row);
            self.set_rules(RulesRow { starts, ..row });
        }
    }
}
