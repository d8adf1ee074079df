//! Computes the ticks of a schedule and the tasks that they create.

pub mod next_tick;

use prost::Message;
use taskstore_proto::v1;

use self::next_tick::next_tick;
use state::model::{CreateTasks, Creation, Name, ScheduleRow, ScheduleTick, TaskId, WallTime};

/// Builds the tick that the leader proposes for a due schedule.
pub fn tick_of(namespace: Name, row: &ScheduleRow, now_ms: u64) -> ScheduleTick {
    let schedule = schedule(&row.definition);
    let next_ms = after(&schedule, row.next_ms.0, now_ms);
    let queue = queue_of(&schedule);
    let tasks = match row.next_ms <= WallTime(now_ms) {
        true => vec![task_of(schedule, &row.task_id(row.next_ms))],
        // The clock was set back after the tick was computed, so it is not due yet.
        false => Vec::new(),
    };
    ScheduleTick {
        name: row.name.clone(),
        revision: row.revision,
        next_ms,
        create: CreateTasks {
            namespace,
            queue,
            tasks,
        },
    }
}

pub(crate) fn queue_of(schedule: &v1::Schedule) -> Name {
    Name::parse(&schedule.queue).expect("the name was checked when the schedule was set")
}

pub(crate) fn task_of(schedule: v1::Schedule, id: &TaskId) -> Creation {
    Creation::new(v1::NewTask {
        id: id.to_string(),
        ..schedule.task.unwrap_or_default()
    })
}

pub(crate) fn schedule(definition: &[u8]) -> v1::Schedule {
    v1::Schedule::decode(definition).unwrap_or_default()
}

/// Returns the first tick after `after_ms`, or 0 if there is none.
pub(crate) fn after(schedule: &v1::Schedule, tick_ms: u64, after_ms: u64) -> u64 {
    match schedule.paused {
        true => 0,
        false => next_tick(schedule, tick_ms, after_ms).unwrap_or(0),
    }
}
