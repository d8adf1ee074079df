//! Changes the settings of a queue, or pauses it.

use serde::{Deserialize, Serialize};
use taskstore_api::v1::{self, Queue};

use crate::model::{Encoded, Name, Rejection, SettingsRow};
use crate::store::{Footprint, State};

/// Changes the rules of a queue, which comes into being if it is not there.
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
    /// Changes what a user has set. Returns the queue as its new rules leave it.
    pub(crate) fn configure_queue(&mut self, set: ConfigureQueue) -> Result<Queue, Rejection> {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let before = queue.and_then(|queue| self.tables.rules.get(&queue));
        let before = before.map_or_else(SettingsRow::default, |row| SettingsRow::clone(row));
        let mut row = before.clone();
        match set.change {
            SettingsChange::Settings(rules) => {
                row.rules = rules;
                row.starts = self.starts_under(&before, &row);
            }
            SettingsChange::Paused(paused) => row.paused = paused,
        }
        let tasks = queue.map_or(0, |queue| self.index.queues[queue].unfinished());
        if row.rules.0.ordered != before.rules.0.ordered && tasks > 0 {
            let queue = set.queue;
            return Err(Rejection::QueueInUse { queue, tasks });
        }
        if row != before {
            row.queue = match queue {
                Some(queue) => queue,
                None => {
                    let room = Footprint {
                        queues: 1,
                        ..Footprint::default()
                    };
                    self.check_capacity(&set.namespace, &room)?;
                    self.add_queue(&set.namespace, set.queue.clone())
                }
            };
            self.set_settings(row);
        }
        Ok(self.queue(&set.namespace, &set.queue, self.wall_time_ms()))
    }
}
