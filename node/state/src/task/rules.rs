//! The rules of a queue: what it does with its tasks beyond what each task says for itself.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_api::v1::{Queue, QueueRules};

use super::create::Room;
use super::groups::GroupRule;
use super::rate::{Counts, Rate, Starts};
use super::row::TaskRow;
use super::settle::BackOff;
use crate::command::{Rejection, RulesChange, SetRules, TaskState};
use crate::encoded::Encoded;
use crate::numbers::{QueueId, Seq};
use crate::{Bounds, State};
use limits::ATTEMPTS_DEFAULT;

/// Only queues with rules have a row. Persisted as postcard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RulesRow {
    pub queue: QueueId,
    pub paused: bool,
    pub rules: Encoded<QueueRules>,
    pub starts: Starts,
}

/// The rules of a queue, with the defaults for those that are not set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rules {
    pub paused: bool,
    pub attempts_max: u32,
    pub crashes_max: Option<u32>,
    pub back_off: BackOff,
    pub running_max: u64,
    pub group_running_max: u64,
    pub ordered: bool,
    /// How many tasks of a FIFO group may run at once: one from feature level 6 on. Before that, an earlier task that
    /// became available started beside the running one.
    pub fifo_running_max: u64,
    pub max_length: u64,
    pub max_bytes: u64,
    pub rate: Option<Rate>,
    pub keep_ms: u64,
    /// Finished tasks beyond this number are kept for `keep_ms_least` alone: a caller who got no answer asks again, and
    /// has to find the result.
    pub keep_tasks: u64,
    pub keep_ms_least: u64,
}

impl Rules {
    pub fn new(row: &RulesRow, bounds: &Bounds, level: u32) -> Rules {
        let set = &row.rules.0;
        let or = |value: u64, default: u64| if value == 0 { default } else { value };
        let first_ms = or(set.retry_ms_first, BackOff::default().first_ms);
        let max_ms = or(set.retry_ms_max, BackOff::default().max_ms.max(first_ms));
        Rules {
            paused: row.paused,
            attempts_max: or(set.attempts_max.into(), ATTEMPTS_DEFAULT.into()) as u32,
            crashes_max: Some(set.crashes_max).filter(|most| *most > 0),
            back_off: match level {
                ..5 => BackOff {
                    first_ms,
                    max_ms: max_ms.max(first_ms),
                },
                5.. => BackOff {
                    first_ms: first_ms.min(max_ms),
                    max_ms,
                },
            },
            running_max: or(set.running_max.into(), u64::MAX),
            group_running_max: or(set.group_running_max.into(), u64::MAX),
            ordered: set.ordered,
            fifo_running_max: match set.ordered && level >= 6 {
                true => 1,
                false => u64::MAX,
            },
            max_length: or(set.max_length, u64::MAX),
            max_bytes: or(set.max_bytes, u64::MAX),
            rate: (set.starts_max > 0).then(|| Rate {
                starts_max: set.starts_max.into(),
                per_ms: or(set.starts_per_ms, 1_000),
                counts: match level {
                    ..5 => Counts::Shares,
                    5.. => Counts::Starts,
                },
            }),
            keep_ms: or(set.keep_ms, bounds.finished_age_ms_max),
            keep_tasks: or(set.keep_tasks, u64::MAX),
            keep_ms_least: bounds.finished_age_ms_min,
        }
    }

    /// Whether the end of a running task may let another one start.
    pub fn limit_running(&self) -> bool {
        self.running_max < u64::MAX || self.group_running_max < u64::MAX || self.ordered
    }

    pub fn of_groups(&self) -> GroupRule {
        GroupRule {
            running_max: match self.ordered {
                true => self.fifo_running_max,
                false => self.group_running_max,
            },
            ordered: self.ordered,
        }
    }
}

impl Default for Rules {
    fn default() -> Rules {
        Rules::new(&RulesRow::default(), &Bounds::default(), 0)
    }
}

impl State {
    /// Changes what a user has set. Returns the queue as its new rules leave it.
    pub(crate) fn change_rules(&mut self, set: SetRules) -> Result<Queue, Rejection> {
        let queue = self.queue_id(&set.namespace, &set.queue);
        let before = queue.and_then(|queue| self.tables.rules.get(&queue));
        let before = before.map_or_else(RulesRow::default, |row| RulesRow::clone(row));
        let mut row = before.clone();
        match set.change {
            RulesChange::Rules(rules) => {
                row.rules = rules;
                row.starts = self.starts_under(&before, &row);
            }
            RulesChange::Paused(paused) => row.paused = paused,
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
                    let room = Room {
                        queues: 1,
                        ..Room::default()
                    };
                    self.check_room(&set.namespace, &room)?;
                    self.add_queue(&set.namespace, set.queue.clone())
                }
            };
            self.set_rules(row);
        }
        Ok(self.queue(&set.namespace, &set.queue, self.wall_time_ms()))
    }

    /// Gives a queue its rules. A row that says nothing is not kept.
    pub(crate) fn set_rules(&mut self, row: RulesRow) {
        let queue = row.queue;
        let rules = Rules::new(&row, &self.bounds, self.feature_level());
        let says_nothing = RulesRow {
            queue,
            ..RulesRow::default()
        } == row;
        match says_nothing {
            true => self.tables.rules.remove(&queue),
            false => self.tables.rules.insert(queue, Arc::new(row)),
        };
        self.index.set_rules(queue, Arc::new(rules));
        self.note_overfull(queue);
        self.note_rate(queue);
        self.forget_empty_queue(queue);
    }

    /// The rules of the task's queue.
    pub(super) fn rules_of(&self, seq: Seq) -> Arc<Rules> {
        let row = self.tables.tasks.get(seq);
        let queue = row.and_then(|row| self.index.queues.get(row.queue.0 as usize));
        queue
            .map_or(&self.index.default_rules, |queue| &queue.rules)
            .clone()
    }

    /// How many more tasks the rules let a queue start now, whatever waits.
    pub(super) fn may_start(&self, queue: QueueId) -> u64 {
        let index = &self.index.queues[queue];
        if index.rules.paused {
            return 0;
        }
        let running = index.counts[TaskState::Running as usize];
        let by_number = index.rules.running_max.saturating_sub(running);
        by_number.min(self.starts_left(queue))
    }

    /// Whether fewer tasks run than the limits of the queue and of the task's group allow.
    pub(super) fn has_room_to_run(&self, row: &TaskRow) -> bool {
        let (in_queue, in_group) = self.room_to_run(row);
        in_queue > 0 && in_group > 0
    }

    /// How many more tasks may run in the queue of the task, and in its group.
    pub(crate) fn room_to_run(&self, row: &TaskRow) -> (u64, u64) {
        let queue = &self.index.queues[row.queue];
        let group = self.group(row.seq);
        let group = group.and_then(|group| queue.groups.get(group));
        let in_queue = queue.counts[TaskState::Running as usize];
        let in_group = group.map_or(0, |group| group.running);
        let rules = &queue.rules;
        let group_max = rules.group_running_max.min(rules.fifo_running_max);
        (
            rules.running_max.saturating_sub(in_queue),
            group_max.saturating_sub(in_group),
        )
    }
}
