//! A write: all checks look at the state before it, then all effects happen.
//!
//! ```text
//! remembered? ─▶ its answer
//! conditions ─▶ a lost lease is refused ─▶ what stands in the way is told ─▶ what is wrong with an effect is refused
//!            ─▶ room for all effects together ─▶ all of them happen
//! ```
//!
//! Each answer is remembered, so that a copy of the write can neither act twice nor act after it was refused.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::iter;

use super::command::{Condition, Held, LEVEL, Part, Refused, Verdict, Write, Written};
use super::effects::before::{Before, Miss};
use super::effects::{Step, Subject};
use super::read::answer_bytes;
use super::remembered::{Answer, WriteRow, id_of};
use crate::State;
use crate::command::{Extend, Rejection, Settle, TaskState};
use crate::id::Key;
use crate::task::create::{CreatePlan, CreateTask, InQueue, Room};
use crate::task::length_limits::Growth;
use crate::task::tie::Together;
use limits::WRITE_BYTES_MAX;

/// Why a write is not done.
enum Stop {
    /// The records that stand in the way.
    Blocked {
        keys: BTreeSet<Key>,
        /// A record never gets back to the revision that the write asks for.
        is_final: bool,
    },
    Refused(Refused),
}

impl State {
    pub(crate) fn write(&mut self, write: &Write) -> Result<Written, Refused> {
        let as_whole = |why| Refused { at: None, why };
        if self.feature_level() < LEVEL {
            return Err(as_whole(Rejection::FeatureNotActive { level: LEVEL }));
        }
        let id = id_of(write);
        if let Some(first) = self.remembered(&id) {
            return self.repeat(write, first);
        }
        self.check_room_to_remember(write).map_err(as_whole)?;
        let (answer, written) = match self.steps(write) {
            Ok(steps) => {
                let sums = steps.iter().filter_map(|step| match step {
                    Step::Record { sum, .. } => *sum,
                    _ => None,
                });
                let added: Vec<i64> = sums.collect();
                self.carry_out(write, steps);
                (
                    Answer::Done(added.clone().into()),
                    Ok(done(self.revision(), added)),
                )
            }
            Err(Stop::Blocked { keys, .. }) => {
                let written = self.blocked(write, &keys);
                if write.waits {
                    return Ok(written);
                }
                (Answer::NotDone, Ok(written))
            }
            Err(Stop::Refused(refused)) => {
                (Answer::Refused(Box::new(refused.clone())), Err(refused))
            }
        };
        self.remember(WriteRow {
            revision: self.revision(),
            id,
            body_hash: write.body_hash,
            lease_time_ms: self.now().lease_time_ms,
            answer,
        });
        written
    }

    /// The outcome that the write would have now. Only apply decides; this tells a leader whether to wait.
    pub fn write_would(&self, write: &Write) -> Verdict {
        if self.feature_level() < LEVEL || self.remembered(&id_of(write)).is_some() {
            return Verdict::Refused;
        }
        match self.steps(write) {
            Ok(_) => Verdict::Done,
            Err(Stop::Blocked {
                keys,
                is_final: false,
            }) => Verdict::Waits(keys.into_iter().collect()),
            Err(_) => Verdict::Refused,
        }
    }

    fn repeat(&self, write: &Write, first: &WriteRow) -> Result<Written, Refused> {
        if first.body_hash != write.body_hash {
            let request_id = write.request_id.clone();
            return Err(Refused {
                at: None,
                why: Rejection::RequestIdReused { request_id },
            });
        }
        match &first.answer {
            Answer::Done(added) => Ok(done(first.revision, added.to_vec())),
            Answer::Refused(refused) => Err((**refused).clone()),
            Answer::NotDone => {
                let keys = match self.steps(write) {
                    Err(Stop::Blocked { keys, .. }) => keys,
                    _ => BTreeSet::new(),
                };
                Ok(self.blocked(write, &keys))
            }
        }
    }

    fn blocked(&self, write: &Write, keys: &BTreeSet<Key>) -> Written {
        let namespace = self.index.namespace(&write.namespace);
        let rows = keys.iter().filter_map(|key| self.standing(namespace?, key));
        let mut bytes = 0;
        let fitting = rows.enumerate().take_while(|(place, row)| {
            bytes += answer_bytes(row);
            *place == 0 || bytes <= WRITE_BYTES_MAX
        });
        Written {
            done: false,
            revision: self.revision(),
            added: Vec::new(),
            found: fitting.map(|(_, row)| self.shown(row)).collect(),
        }
    }

    /// Checks the write, and returns a step for each effect.
    fn steps(&self, write: &Write) -> Result<Vec<Step>, Stop> {
        self.check_subjects(write)?;
        let known = self.index.namespace(&write.namespace);
        let mut before = Before {
            state: self,
            namespace: &write.namespace,
            number: known.unwrap_or_else(|| self.next_namespace()),
            held: BTreeSet::new(),
            together: Together::default(),
        };
        for effect in &write.effects {
            if let Subject::HeldTask { id, finishes } = effect.rule().subject() {
                before.together.held.push(id);
                before.together.finished.extend(finishes.then_some(id));
            }
        }
        let (mut blocked, mut is_final) = (BTreeSet::new(), false);
        for (place, condition) in write.conditions.iter().enumerate() {
            match condition {
                Condition::Record { key, revision } => {
                    let found = before.record(key).map_or(0, |row| row.revision);
                    if found != *revision {
                        blocked.insert(key.clone());
                        is_final |= *revision != 0;
                    }
                }
                Condition::Lease(held) => {
                    let checked = before.check_held(held);
                    checked.map_err(|why| refused(Part::Condition(place as u32), why))?;
                    match held {
                        Held::Record { key, .. } => _ = before.held.insert(key),
                        Held::Task { id, .. } => before.together.held.push(id),
                    }
                }
            }
        }
        let (mut steps, mut wrong) = (Vec::new(), None);
        for (place, effect) in write.effects.iter().enumerate() {
            let step = effect.rule().check(&before);
            // Another task with the unique key stands for the one that this effect would create.
            let creates_none = matches!(step, Ok(Step::Nothing));
            match step {
                Ok(step) => steps.push(step),
                Err(Miss::Blocked(key)) => _ = blocked.insert(key),
                Err(Miss::Rejected(why)) => {
                    wrong.get_or_insert_with(|| refused(Part::Effect(place as u32), why));
                }
            }
            let created = effect.creates().filter(|_| !creates_none);
            let created = created.map(|(_, task)| &task.id);
            before.together.created.extend(created);
        }
        if !blocked.is_empty() {
            return Err(Stop::Blocked {
                keys: blocked,
                is_final,
            });
        }
        match wrong {
            Some(wrong) => Err(wrong),
            None => {
                self.check_room_for(write, &steps)?;
                self.check_net_growth(&steps)?;
                if self.feature_level() >= 4 {
                    self.check_room_to_run(&steps)?;
                }
                Ok(steps)
            }
        }
    }

    /// All effects look at the state before the write, so no two may change the same record or task.
    fn check_subjects(&self, write: &Write) -> Result<(), Stop> {
        let mut changed = HashSet::new();
        for (place, effect) in write.effects.iter().enumerate() {
            let mut singles = effect.rule().subject().singles();
            if let Some(twice) = singles.find(|single| !changed.insert(*single)) {
                let why = self.changed_twice(twice.into());
                return Err(refused(Part::Effect(place as u32), why));
            }
        }
        Ok(())
    }

    /// Each create was checked alone, and all effects together must fit as well. The last one that takes room is
    /// named.
    fn check_room_for(&self, write: &Write, steps: &[Step]) -> Result<(), Stop> {
        let mut queues = BTreeSet::new();
        let (mut records, mut tasks) = (Vec::new(), Room::default());
        let (mut last_record, mut last_task) = (0, 0);
        for (place, step) in steps.iter().enumerate() {
            match step {
                Step::Record { row, .. } => {
                    records.push(row);
                    if !row.removed {
                        last_record = place;
                    }
                }
                Step::Create(plan) => {
                    if let CreatePlan::New { queue, task, .. } = &**plan {
                        tasks.tasks += 1;
                        tasks.payload_bytes += task.payload.len() as u64;
                        if let InQueue::New(_, name) = queue {
                            queues.insert(name);
                        }
                        last_task = place;
                    }
                }
                _ => {}
            }
        }
        tasks.queues = queues.len();
        let full = |place, why| refused(Part::Effect(place as u32), why);
        let room = self.check_room_for_records(&write.namespace, &records);
        room.map_err(|why| full(last_record, why))?;
        if tasks.tasks > 0 {
            let room = self.check_room(&write.namespace, &tasks);
            room.map_err(|why| full(last_task, why))?;
        }
        Ok(())
    }

    /// Checks the net effect on each queue against its length limits. A rejection names the queue's last create.
    fn check_net_growth(&self, steps: &[Step]) -> Result<(), Stop> {
        let mut queues: BTreeMap<_, (Growth, usize)> = BTreeMap::new();
        for (place, step) in steps.iter().enumerate() {
            let growth = match step {
                Step::Create(plan) => Growth::of_create(self, plan),
                Step::Settle(plan) => Growth::of_settle(self, plan),
                _ => None,
            };
            if let Some((queue, growth)) = growth {
                let (sum, last_create) = queues.entry(queue).or_default();
                *sum += growth;
                if matches!(step, Step::Create(_)) {
                    *last_create = place;
                }
            }
        }
        queues.into_iter().try_for_each(|(queue, (growth, place))| {
            let checked = self.check_queue_limits(queue, growth);
            checked.map_err(|why| refused(Part::Effect(place as u32), why))
        })
    }

    /// Each extend was checked alone. Tasks that go on after their leases ran out must also keep to the limits of their
    /// queues and groups together.
    fn check_room_to_run(&self, steps: &[Step]) -> Result<(), Stop> {
        // The number of tasks that go on, by queue, and by group.
        let mut going_on: BTreeMap<_, u64> = BTreeMap::new();
        for (place, step) in steps.iter().enumerate() {
            let Step::Extend(plan) = step else {
                continue;
            };
            let row = self.tables.tasks.get(plan.seq);
            let Some(row) = row.filter(|row| row.state() != TaskState::Running) else {
                continue;
            };
            let (in_queue, in_group) = self.room_to_run(row);
            let of_group = self.group(row.seq).map(|group| (Some(group), in_group));
            let mut limits = iter::once((None, in_queue)).chain(of_group);
            let fits = limits.all(|(group, room)| {
                let count = going_on.entry((row.queue, group)).or_default();
                *count += 1;
                *count <= room
            });
            if !fits {
                let id = row.id.clone();
                return Err(refused(
                    Part::Effect(place as u32),
                    Rejection::LeaseLost { id },
                ));
            }
        }
        Ok(())
    }

    fn carry_out(&mut self, write: &Write, steps: Vec<Step>) {
        for step in steps {
            match step {
                Step::Record { row, .. } => {
                    // The first record of a namespace makes it.
                    self.add_namespace(&write.namespace);
                    self.set_record(row);
                }
                Step::Create(plan) => _ = CreateTask::act(self, *plan),
                Step::Settle(plan) => _ = Settle::act(self, plan),
                Step::Extend(plan) => _ = Extend::act(self, plan),
                Step::Nothing => {}
            }
        }
    }
}

fn refused(at: Part, why: Rejection) -> Stop {
    Stop::Refused(Refused { at: Some(at), why })
}

fn done(revision: u64, added: Vec<i64>) -> Written {
    Written {
        done: true,
        revision,
        added,
        found: Vec::new(),
    }
}
