//! Migrates the state when the feature level rises. A member that later loads a snapshot must reach the same state, so
//! only rows and what is derived from them may change.

use std::sync::Arc;

use crate::data::State;
use crate::model::{EffectiveSettings, Feature, Level, NamespaceId, QueueId, SettingsRow};

impl State {
    /// Levels only rise, so a lower level is ignored.
    pub(crate) fn raise_feature_level(&mut self, level: Level) {
        let before = self.feature_level();
        self.tables.meta.feature_level = before.max(level);
        let adds = |feature| level.has(feature) && !before.has(feature);
        if adds(Feature::ValueDigests) {
            self.rehash_large_values(before);
        }
        if adds(Feature::ExactRateLimits) {
            self.convert_rate_windows(before);
        }
        if adds(Feature::RetainChildResults) || adds(Feature::NeededResults) {
            self.retain_all_results();
        }
        if adds(Feature::RemoveEmptyQueues) {
            let queues: Vec<QueueId> = self.tables.queues.keys().copied().collect();
            for queue in queues {
                self.remove_queue_if_empty(queue);
            }
            let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
            for namespace in namespaces {
                self.index_if_empty(namespace);
            }
        }
        if adds(Feature::StrictFifo) {
            // FIFO groups get their concurrency limit of one.
            let rows: Vec<Arc<SettingsRow>> = self.tables.settings.values().cloned().collect();
            for row in rows.into_iter().filter(|row| row.settings.0.ordered) {
                self.set_settings(SettingsRow::clone(&row));
            }
        }
    }

    fn convert_rate_windows(&mut self, before: Level) {
        let (now_ms, level) = (self.tables.meta.delay_time_ms, self.feature_level());
        let rows: Vec<Arc<SettingsRow>> = self.tables.settings.values().cloned().collect();
        for row in rows {
            let rate = |level| EffectiveSettings::new(&row, &self.limits, level).rate;
            let starts = match (rate(before), rate(level)) {
                (Some(before), Some(rate)) => row.starts.convert(before, rate, now_ms),
                _ => row.starts.clone(),
            };
            let row = SettingsRow::clone(&row);
            self.set_settings(SettingsRow { starts, ..row });
        }
    }
}
