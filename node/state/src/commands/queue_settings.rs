//! Changes the settings of a queue or of one of its groups, or pauses it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::Outcome;
use crate::data::{Demand, Footprint, State, Tier};
use crate::model::{
    Encoded, GroupRow, Name, Pause, QueueId, Rejection, SettingsRow, SettingsUpdate, charge,
};

/// Creates the queue if it does not exist.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ConfigureQueue {
    pub namespace: Name,
    pub queue: Name,
    pub change: SettingsChange,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SettingsChange {
    Settings(Encoded<v1::QueueSettings>),
    Paused(bool),
    // From feature level 9 on:
    Group(Arc<str>, GroupChange),
    /// Removes the settings of single groups, up to a limit per entry.
    ResetGroups,
    // From feature level 11 on:
    Update(SettingsUpdate<v1::QueueSettings>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum GroupChange {
    Limits(Encoded<v1::GroupSettings>),
    /// A duration of 0 lasts until the group is resumed.
    Pause {
        duration_ms: u64,
    },
    Resume,
    // From feature level 11 on:
    Update(SettingsUpdate<v1::GroupSettings>),
}

impl State {
    pub(crate) fn configure(&mut self, set: &ConfigureQueue) -> Outcome {
        let changed = match &set.change {
            SettingsChange::Settings(settings) => self.replace_settings(set, settings.0),
            SettingsChange::Update(update) => update
                .apply(&self.settings_row(set).settings.0)
                .and_then(|settings| self.replace_settings(set, settings)),
            SettingsChange::Paused(paused) => {
                self.configure_queue(set, |row, _, _| row.paused = *paused)
            }
            SettingsChange::ResetGroups => {
                if let Some(queue) = self.queue_id(&set.namespace, &set.queue) {
                    self.reset_groups(queue, self.limits.tick_items_max);
                }
                Ok(())
            }
            SettingsChange::Group(group, change) => {
                let changed = self.configure_group(set, group, change);
                let view = |()| self.view_group(self.queue_id(&set.namespace, &set.queue), group);
                return Outcome::Group(changed.map(view).map(Encoded).map(Box::new));
            }
        };
        let view = |()| self.queue(&set.namespace, &set.queue, self.wall_time_ms());
        Outcome::Queue(changed.map(view).map(Encoded).map(Box::new))
    }

    /// Turns an update into the change that replaces all settings, and has the same effect on this state.
    pub fn resolve_settings(&self, set: &ConfigureQueue) -> Result<SettingsChange, Rejection> {
        Ok(match &set.change {
            SettingsChange::Update(update) => {
                SettingsChange::Settings(Encoded(update.apply(&self.settings_row(set).settings.0)?))
            }
            SettingsChange::Group(group, GroupChange::Update(update)) => {
                let limits = update.apply(&self.group_row_of(set, group).limits.0)?;
                SettingsChange::Group(group.clone(), GroupChange::Limits(Encoded(limits)))
            }
            whole => whole.clone(),
        })
    }

    fn settings_row(&self, set: &ConfigureQueue) -> SettingsRow {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let row = queue.and_then(|queue| self.tables.settings.get(&queue));
        row.map_or_else(SettingsRow::default, |row| SettingsRow::clone(row))
    }

    fn group_row_of(&self, set: &ConfigureQueue, group: &Arc<str>) -> GroupRow {
        match self.queue_id(&set.namespace, &set.queue) {
            Some(queue) => self.group_row(queue, group),
            None => GroupRow {
                group: group.clone(),
                ..GroupRow::default()
            },
        }
    }

    fn replace_settings(
        &mut self,
        set: &ConfigureQueue,
        settings: v1::QueueSettings,
    ) -> Result<(), Rejection> {
        self.configure_queue(set, |row, before, state| {
            row.settings = Encoded(settings);
            row.starts = state.convert_starts(before, row);
        })
    }

    fn configure_queue(
        &mut self,
        set: &ConfigureQueue,
        change: impl FnOnce(&mut SettingsRow, &SettingsRow, &State),
    ) -> Result<(), Rejection> {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let before = self.settings_row(set);
        let mut row = before.clone();
        change(&mut row, &before, self);
        let tasks = queue.map_or(0, |queue| self.index.queues[queue].unfinished());
        if row.settings.0.ordered != before.settings.0.ordered && tasks > 0 {
            let queue = set.queue.clone();
            return Err(Rejection::QueueInUse { queue, tasks });
        }
        if row != before {
            let demand = Demand::of_change(charge::settings(&before), charge::settings(&row));
            row.queue = self.admit_settings(set, demand, Tier::Worker)?;
            self.pin_group_periods(&row);
            self.set_settings(row);
        }
        Ok(())
    }

    fn configure_group(
        &mut self,
        set: &ConfigureQueue,
        group: &Arc<str>,
        change: &GroupChange,
    ) -> Result<(), Rejection> {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let before = self.group_row_of(set, group);
        let mut row = before.clone();
        match change {
            GroupChange::Limits(limits) => row.limits = limits.clone(),
            GroupChange::Update(update) => row.limits = Encoded(update.apply(&row.limits.0)?),
            GroupChange::Pause { duration_ms: 0 } => row.pause = Pause::UntilResumed,
            GroupChange::Pause { duration_ms } => {
                row.pause = Pause::Until(self.now().delay_time_ms.after(*duration_ms))
            }
            GroupChange::Resume => row.pause = Pause::None,
        }
        if row != before {
            // The tenant that has filled the namespace can still be paused.
            let has_tasks =
                queue.is_some_and(|queue| self.index.queues[queue].groups.get(group).is_some());
            let tier = if has_tasks {
                Tier::Worker
            } else {
                Tier::Producer
            };
            let demand = Demand::of_change(
                charge::group_override(&before),
                charge::group_override(&row),
            );
            row.queue = self.admit_settings(set, demand, tier)?;
            self.set_group(row);
        }
        Ok(())
    }

    /// Checks that the change fits, and creates its queue if necessary.
    fn admit_settings(
        &mut self,
        set: &ConfigureQueue,
        demand: Demand,
        tier: Tier,
    ) -> Result<QueueId, Rejection> {
        if let Some(queue) = self.queue_id(&set.namespace, &set.queue) {
            return self
                .check_space(&set.namespace, demand, tier)
                .map(|()| queue);
        }
        let demand = demand + Demand::of_change(0, charge::queue(&set.queue));
        self.check_space(&set.namespace, demand, Tier::Producer)?;
        let footprint = Footprint {
            queues: 1,
            ..Footprint::default()
        };
        self.check_capacity(&set.namespace, &footprint)?;
        Ok(self.add_queue(&set.namespace, set.queue.clone()))
    }
}
