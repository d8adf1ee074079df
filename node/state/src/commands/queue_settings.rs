//! Changes the settings of a queue, or pauses it.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::{self, Queue};

use crate::data::{Demand, Footprint, State, Tier};
use crate::model::{Encoded, Name, Rejection, SettingsRow, charge};

/// Creates the queue if it does not exist.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ConfigureQueue {
    pub namespace: Name,
    pub queue: Name,
    pub change: SettingsChange,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SettingsChange {
    Settings(Encoded<v1::QueueRules>),
    Paused(bool),
}

impl State {
    pub(crate) fn configure_queue(&mut self, set: ConfigureQueue) -> Result<Queue, Rejection> {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let before = queue.and_then(|queue| self.tables.settings.get(&queue));
        let before = before.map_or_else(SettingsRow::default, |row| SettingsRow::clone(row));
        let mut row = before.clone();
        match set.change {
            SettingsChange::Settings(settings) => {
                row.settings = settings;
                row.starts = self.convert_starts(&before, &row);
            }
            SettingsChange::Paused(paused) => row.paused = paused,
        }
        let tasks = queue.map_or(0, |queue| self.index.queues[queue].unfinished());
        if row.settings.0.ordered != before.settings.0.ordered && tasks > 0 {
            let queue = set.queue;
            return Err(Rejection::QueueInUse { queue, tasks });
        }
        if row != before {
            let (queue_bytes, tier) = match queue {
                Some(_) => (0, Tier::Worker),
                None => (charge::queue(&set.queue), Tier::Producer),
            };
            let demand = Demand::of_change(
                charge::settings(&before),
                queue_bytes + charge::settings(&row),
            );
            self.check_space(&set.namespace, demand, tier)?;
            row.queue = match queue {
                Some(queue) => queue,
                None => {
                    let footprint = Footprint {
                        queues: 1,
                        ..Footprint::default()
                    };
                    self.check_capacity(&set.namespace, &footprint)?;
                    self.add_queue(&set.namespace, set.queue.clone())
                }
            };
            self.set_settings(row);
        }
        Ok(self.queue(&set.namespace, &set.queue, self.wall_time_ms()))
    }
}
