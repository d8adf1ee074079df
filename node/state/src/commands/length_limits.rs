//! Queue length limits: `max_length` and `max_bytes` count the unfinished tasks of a queue and their payloads.
//!
//! A limit rejects only growth. A request that leaves a count equal or lower passes even above the limit, so that a
//! full queue cannot stall the workers that drain it.

use std::ops::AddAssign;

use super::{CreatePlan, SettlePlan, TargetQueue};
use crate::data::State;
use crate::model::{QueueId, QueueLimit, Rejection, TaskRow};

/// The net effect of a request on the unfinished tasks of one queue.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Growth {
    tasks: i64,
    bytes: i64,
    largest_payload: u64,
}

impl Growth {
    /// `None` if no task is created, or its queue is new and so has no limits.
    pub fn of_create(state: &State, plan: &CreatePlan) -> Option<(QueueId, Growth)> {
        let CreatePlan::New {
            queue: TargetQueue::Known(queue),
            task,
            replaced,
            ..
        } = plan
        else {
            return None;
        };
        let mut growth = Growth {
            tasks: 1,
            bytes: task.payload.len() as i64,
            largest_payload: task.payload.len() as u64,
        };
        if let Some(row) = replaced.and_then(|seq| state.tables.tasks.get(seq)) {
            growth += Growth::of_finishing(row);
        }
        Some((*queue, growth))
    }

    /// `None` unless the settle finishes an unfinished task.
    pub fn of_settle(state: &State, plan: &SettlePlan) -> Option<(QueueId, Growth)> {
        let SettlePlan::New { seq, action } = plan else {
            return None;
        };
        let row = state.tables.tasks.get(*seq)?;
        let finishes = row.finished_ms().is_none() && state.is_finished_by(row, action);
        finishes.then(|| (row.queue, Growth::of_finishing(row)))
    }

    fn of_finishing(row: &TaskRow) -> Growth {
        Growth {
            tasks: -1,
            bytes: -i64::from(row.payload_bytes),
            largest_payload: 0,
        }
    }
}

impl AddAssign for Growth {
    fn add_assign(&mut self, other: Growth) {
        self.tasks += other.tasks;
        self.bytes += other.bytes;
        self.largest_payload = self.largest_payload.max(other.largest_payload);
    }
}

impl State {
    pub(crate) fn check_queue_limits(&self, id: QueueId, growth: Growth) -> Result<(), Rejection> {
        let index = &self.index.queues[id];
        let exceeds = |now: u64, by: i64, limit: u64| by > 0 && now + by as u64 > limit;
        let (max_length, max_bytes) = (index.settings.max_length, index.settings.max_bytes);
        let (setting, limit) = if exceeds(index.unfinished_bytes, growth.bytes, max_bytes) {
            (QueueLimit::Bytes, max_bytes)
        } else if exceeds(index.unfinished(), growth.tasks, max_length) {
            (QueueLimit::Length, max_length)
        } else {
            return Ok(());
        };
        let queue = self.tables.queues[&id].name.clone();
        let bytes = growth.largest_payload;
        Err(match setting {
            QueueLimit::Bytes if bytes > limit => Rejection::PayloadOverQueueLimit {
                queue,
                bytes,
                limit,
            },
            _ => Rejection::QueueFull {
                queue,
                setting,
                limit,
            },
        })
    }
}
