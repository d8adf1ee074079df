//! Random schedules, and the ticks that a leader would propose for them.

use prost::Message;
use taskstore_proto::v1;

use super::choices::any_variant;
use super::commands::Draw;
use super::creates::{Format, creation};
use crate::commands::{ScheduleChange, SetSchedule};
use crate::model::{CreateTasks, Feature, ScheduleTick};
use crate::testing::name;

impl Draw<'_> {
    pub fn schedule_change(&self) -> ScheduleChange {
        let (now_ms, has_details) = (self.world.wall_time_ms, self.is_at(Feature::TaskDetails));
        let schedule = || name(&self.below(5).to_string());
        let updates = usize::from(self.is_at(Feature::PartialUpdates));
        let set = || {
            // Apply reads only the queue, the times and the pause of a definition.
            let definition = v1::Schedule {
                queue: self.queue().to_string(),
                every_ms: self.one_of(&[2_000, 9_000]),
                ..Default::default()
            };
            SetSchedule {
                namespace: self.namespace.clone(),
                name: schedule(),
                definition: definition.encode_to_vec().into(),
                next_ms: self.one_of(&[0, now_ms + 2_000, now_ms + 9_000]),
            }
        };
        any_variant!(self, ScheduleChange {
            ScheduleChange::Set(_), 3 => ScheduleChange::Set(set()),
            ScheduleChange::Redefine(_), updates => ScheduleChange::Redefine(set()),
            ScheduleChange::Pause { .. }, updates => ScheduleChange::Pause { namespace: self.namespace.clone(), name: schedule() },
            ScheduleChange::Resume { .. }, updates => {
                let (namespace, name) = (self.namespace.clone(), schedule());
                let row = self.state.schedule(&namespace, &name).filter(|_| self.percent(90));
                ScheduleChange::Resume { revision: row.map_or(0, |row| row.revision), namespace, name, next_ms: now_ms + 2_000 }
            },
            ScheduleChange::Delete { .. }, 1 => ScheduleChange::Delete { namespace: self.namespace.clone(), name: schedule() },
            ScheduleChange::Tick(_), 4 * usize::from(!has_details) => ScheduleChange::Tick(self.ticks(Format::Linked)),
            ScheduleChange::TickAll(_), 4 * usize::from(has_details) => ScheduleChange::TickAll(self.ticks(Format::Message)),
        })
    }

    fn ticks(&self, format: Format) -> Vec<ScheduleTick> {
        let now_ms = self.world.wall_time_ms;
        let due = self.state.due_schedules(now_ms, 3, 1_000).into_iter();
        let ticks = due.map(|(namespace, row)| {
            let message = v1::NewTask {
                id: row.task_id(row.next_ms).to_string(),
                parent: String::new(),
                needs_success: false,
                cleanup: false,
                ..self.message(&[])
            };
            ScheduleTick {
                name: row.name.clone(),
                revision: row.revision - u64::from(self.percent(10)),
                next_ms: now_ms + 2_000,
                create: CreateTasks {
                    namespace,
                    ..self.in_queue([creation(message, format)])
                },
            }
        });
        ticks.collect()
    }
}
