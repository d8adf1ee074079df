//! Changes to an existing state when its feature level rises. A member that loads the state later has to come
//! to the same, so only rows and what follows from them may change.

use std::sync::Arc;

use crate::model::{NamespaceId, QueueId, QueueSettings, SettingsRow};
use crate::store::State;

impl State {
    /// A level below the current one changes nothing: levels only rise.
    pub(crate) fn raise(&mut self, level: u32) {
        let before = self.feature_level();
        self.tables.meta.feature_level = before.max(level);
        if before < 5 && level >= 5 {
            self.convert_rate_windows(before);
            self.retain_all_results();
            let queues: Vec<QueueId> = self.tables.queues.keys().copied().collect();
            for queue in queues {
                self.remove_queue_if_empty(queue);
            }
            let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
            for namespace in namespaces {
                self.index_if_empty(namespace);
            }
        }
        if before < 6 && level >= 6 {
            // FIFO groups get their concurrency limit of one.
            let rows: Vec<Arc<SettingsRow>> = self.tables.rules.values().cloned().collect();
            for row in rows.into_iter().filter(|row| row.rules.0.ordered) {
                self.set_settings(SettingsRow::clone(&row));
            }
        }
    }

    /// Rules have another meaning from now on.
    fn convert_rate_windows(&mut self, before: u32) {
        let (now_ms, level) = (self.tables.meta.delay_time_ms, self.feature_level());
        let rows: Vec<Arc<SettingsRow>> = self.tables.rules.values().cloned().collect();
        for row in rows {
            let rate = |level| QueueSettings::new(&row, &self.bounds, level).rate;
            let starts = match (rate(before), rate(level)) {
                (Some(before), Some(rate)) => row.starts.under(before, rate, now_ms),
                _ => row.starts.clone(),
            };
            let row = SettingsRow::clone(&row);
            self.set_settings(SettingsRow { starts, ..row });
        }
    }
}
