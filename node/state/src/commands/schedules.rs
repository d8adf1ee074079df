//! Sets, pauses, deletes and ticks schedules. The commands are persisted as postcard: only append variants and fields.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{Action, Outcome};
use crate::data::{Demand, State, Tier};
use crate::legacy::ticks;
use crate::model::{
    DelayTime, Feature, LimitKind, Name, NewTask, Rejection, SchedulePause, ScheduleRow,
    ScheduleTick, TaskId, TaskState, WallTime, charge,
};
use limits::SCHEDULE_RETRY_MS;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ScheduleChange {
    Set(SetSchedule),
    Delete {
        namespace: Name,
        name: Name,
    },
    /// At most one tick per schedule. Up to feature level 4.
    Tick(#[serde(with = "ticks")] Vec<ScheduleTick>),
    /// At most one tick per schedule. From feature level 5 on.
    TickAll(Vec<ScheduleTick>),
    // From feature level 11 on:
    /// Like `Set`, but a paused schedule stays paused.
    Redefine(SetSchedule),
    Pause {
        namespace: Name,
        name: Name,
    },
    /// Does nothing unless the schedule has the revision from which the leader computed `next_ms`.
    Resume {
        namespace: Name,
        name: Name,
        revision: u64,
        next_ms: u64,
    },
}

impl ScheduleChange {
    /// The namespace and name of the schedule, unless this is a tick.
    pub fn target(&self) -> Option<(&Name, &Name)> {
        match self {
            ScheduleChange::Set(set) | ScheduleChange::Redefine(set) => {
                Some((&set.namespace, &set.name))
            }
            ScheduleChange::Delete { namespace, name }
            | ScheduleChange::Pause { namespace, name }
            | ScheduleChange::Resume {
                namespace, name, ..
            } => Some((namespace, name)),
            ScheduleChange::Tick(_) | ScheduleChange::TickAll(_) => None,
        }
    }

    pub fn into_new_tasks(self) -> Vec<NewTask> {
        let (ScheduleChange::Tick(ticks) | ScheduleChange::TickAll(ticks)) = self else {
            return Vec::new();
        };
        let tasks = ticks.into_iter().flat_map(|tick| tick.create.tasks);
        tasks.map(|new| new.task).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SetSchedule {
    pub namespace: Name,
    pub name: Name,
    /// The user's encoded `v1::Schedule`.
    pub definition: Bytes,
    /// Wall time of the first tick, filled in by the leader, or 0 if there is none.
    pub next_ms: u64,
}

impl State {
    pub(crate) fn change_schedules(&mut self, change: ScheduleChange) -> Outcome {
        match change {
            ScheduleChange::Set(set) => Outcome::Schedule(self.set_schedule(set).map(Some)),
            ScheduleChange::Delete { namespace, name } => {
                let namespace = self.index.namespace(&namespace);
                let row = namespace.and_then(|namespace| self.take_schedule(namespace, &name));
                if let Some(row) = &row {
                    self.index_if_empty(row.namespace);
                }
                Outcome::Schedule(Ok(row.map(Arc::unwrap_or_clone)))
            }
            ScheduleChange::Tick(ticks) | ScheduleChange::TickAll(ticks) => {
                ticks.into_iter().for_each(|tick| self.tick_schedule(tick));
                Outcome::Done
            }
            ScheduleChange::Resume {
                namespace,
                name,
                revision,
                ..
            } if let Some(row) = self.schedule(&namespace, &name)
                && row.revision != revision =>
            {
                Outcome::Schedule(Ok(Some(ScheduleRow::clone(row))))
            }
            ScheduleChange::Redefine(_)
            | ScheduleChange::Pause { .. }
            | ScheduleChange::Resume { .. } => match self.resolve_schedule(change) {
                Ok(whole) => self.change_schedules(whole),
                Err(rejection) => Outcome::Schedule(Err(rejection)),
            },
        }
    }

    /// Turns a change of a schedule's pause, or of all else, into the `Set` that has the same effect on this state.
    pub fn resolve_schedule(&self, change: ScheduleChange) -> Result<ScheduleChange, Rejection> {
        let set_paused = |namespace: Name, name: Name, paused, next_ms| {
            let Some(row) = self.schedule(&namespace, &name) else {
                return Err(Rejection::ScheduleNotFound { name });
            };
            let pause = SchedulePause {
                paused,
                by: String::new(),
            };
            Ok(SetSchedule {
                definition: pause.replace_in(&row.definition),
                namespace,
                name,
                next_ms,
            })
        };
        Ok(ScheduleChange::Set(match change {
            ScheduleChange::Redefine(set) => {
                let before = self.schedule(&set.namespace, &set.name);
                match before.map(|row| row.pause()).filter(|pause| pause.paused) {
                    Some(pause) => SetSchedule {
                        definition: pause.replace_in(&set.definition),
                        next_ms: 0,
                        ..set
                    },
                    None => set,
                }
            }
            ScheduleChange::Pause { namespace, name } => set_paused(namespace, name, true, 0)?,
            ScheduleChange::Resume {
                namespace,
                name,
                next_ms,
                ..
            } => set_paused(namespace, name, false, next_ms)?,
            whole => return Ok(whole),
        }))
    }

    fn set_schedule(&mut self, set: SetSchedule) -> Result<ScheduleRow, Rejection> {
        let before = self.schedule(&set.namespace, &set.name).cloned();
        let known = self.index.namespace(&set.namespace);
        let mut row = ScheduleRow {
            namespace: known.unwrap_or_else(|| self.next_namespace()),
            name: set.name,
            revision: self.revision(),
            next_ms: WallTime(set.next_ms),
            due_ms: self.due_at(WallTime(set.next_ms)),
            last_ms: WallTime::NONE,
            definition: set.definition,
        };
        if let Some(before) = &before {
            row.last_ms = before.last_ms;
            // An hourly schedule that is set again every few minutes must still tick.
            if before.next_ms != WallTime::NONE && has_same_ticks(before, &row) {
                (row.next_ms, row.due_ms) = (before.next_ms, before.due_ms);
            }
            if (before.next_ms, &before.definition) == (row.next_ms, &row.definition) {
                return Ok((**before).clone());
            }
        }
        self.check_schedule_capacity(&set.namespace, before.as_deref(), &row)?;
        self.add_namespace(&set.namespace);
        self.put_schedule(row.clone());
        Ok(row)
    }

    /// A full store still accepts changes that do not make a schedule larger.
    fn check_schedule_capacity(
        &self,
        namespace: &Name,
        before: Option<&ScheduleRow>,
        row: &ScheduleRow,
    ) -> Result<(), Rejection> {
        let limits = &self.limits;
        if before.is_none() && self.tables.schedules.len() >= limits.schedules_max {
            return Err(self.at_limit(LimitKind::Schedules, limits.schedules_max as u64));
        }
        let (old, new) = (before.map_or(0, ScheduleRow::bytes), row.bytes());
        let max = limits.schedules_bytes_max;
        if new > old && self.tables.schedules.bytes() - old + new > max {
            return Err(self.at_limit(LimitKind::ScheduleBytes, max));
        }
        if before.is_none() {
            let limit = (LimitKind::NamespaceSchedules, limits.schedules_max);
            self.check_share(namespace, limit, 1, |it| it.schedules)?;
        }
        let demand = Demand::of_change(before.map_or(0, charge::schedule), charge::schedule(row));
        self.check_space(namespace, demand, Tier::Producer)?;
        self.check_namespace_capacity(namespace)
    }

    fn tick_schedule(&mut self, tick: ScheduleTick) {
        if self.check_owner(&tick.create.namespace).is_err() {
            return;
        }
        let found = self.schedule(&tick.create.namespace, &tick.name);
        let Some(row) = found.filter(|row| row.revision == tick.revision) else {
            return;
        };
        let mut row = ScheduleRow::clone(row);
        row.revision = self.revision();
        let id = row.task_id(row.next_ms);
        let namespace = tick.create.namespace.clone();
        let created = self.create(None, tick.create, false).pop();
        if matches!(&created, Some(Err(rejection)) if rejection.is_out_of_space()) {
            // Retry the same tick later.
            row.due_ms = self.now().delay_time_ms.after(SCHEDULE_RETRY_MS);
            return self.put_schedule(row);
        }
        // If another task has the id or the unique key, the tick creates nothing and the schedule just advances.
        match created {
            Some(Ok(created)) if created.id == id => row.last_ms = row.next_ms,
            Some(Ok(created)) => self.retry_now(&namespace, created.id),
            _ => {}
        }
        row.next_ms = WallTime(tick.next_ms);
        row.due_ms = self.due_at(row.next_ms);
        self.put_schedule(row);
    }

    /// From feature level 5 on, a tick ends the backoff of a failed task that holds its unique key. Otherwise one
    /// failure would block the schedule for the whole backoff.
    fn retry_now(&mut self, namespace: &Name, id: TaskId) {
        let found = self.task(namespace, &id);
        let has_failed = found.is_some_and(|row| row.state() == TaskState::Retryable);
        if has_failed && self.feature_level().has(Feature::TickEndsBackoff) {
            // This cannot fail for a retryable task.
            let _ = self.act_on(namespace, id, Action::Run, &mut Default::default());
        }
    }

    /// The delay time that corresponds to `wall_time_ms`, assuming that the clock is not set in between.
    fn due_at(&self, wall_time_ms: WallTime) -> DelayTime {
        let now = self.now();
        let ahead_ms = wall_time_ms.since(now.wall_time_ms);
        now.delay_time_ms.after(ahead_ms)
    }
}

fn has_same_ticks(one: &ScheduleRow, other: &ScheduleRow) -> bool {
    let ticks = |row: &ScheduleRow| {
        let set = v1::Schedule::decode(&row.definition[..]).ok()?;
        Some((set.cron, set.time_zone, set.every_ms, set.paused))
    };
    ticks(one) == ticks(other)
}
