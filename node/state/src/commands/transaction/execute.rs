//! A write: all checks look at the state before it, then all effects happen.
//!
//! ```text
//! remembered? ─▶ its answer
//! conditions ─▶ a lost lease is refused ─▶ what state_now in the direction is told ─▶ what is wrong with an effect is refused
//!            ─▶ room for all effects together ─▶ all of them happen
//! ```
//!
//! Each answer is remembered, so that a copy of the write can neither act twice nor act after it was refused.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::iter;

use super::context::{EffectError, HeldLease, WriteContext};
use super::effect_rule::{EffectTarget, PlannedEffect};
use super::write::{Condition, RECORDS_LEVEL, Write, WriteForecast, write_id};
use crate::commands::create::{CreatePlan, CreateRequest, TargetQueue};
use crate::commands::length_limits::Growth;
use crate::commands::outcome::WriteResult;
use crate::commands::settle::{Extend, Settle};
use crate::legacy::legacy_conflict_rejection;
use crate::model::{
    Changed, Key, LimitKind, Rejection, TaskState, WriteOutcome, WritePart, WriteRejection,
    WriteRow,
};
use crate::query::response_bytes;
use crate::store::{Footprint, OtherEffects, State};
use limits::{WRITE_BYTES_MAX, WRITE_ROW_BYTES};

/// Why a write is not done.
enum WriteFailure {
    /// The records that stand in the direction.
    Blocked {
        keys: BTreeSet<Key>,
        /// A record never gets back to the revision that the write asks for.
        is_final: bool,
    },
    Refused(WriteRejection),
}

impl State {
    pub(crate) fn changed_twice(&self, what: Changed) -> Rejection {
        match self.feature_level() {
            ..5 => legacy_conflict_rejection(what),
            5.. => Rejection::ChangedTwice { what },
        }
    }

    /// The last eighth of the room is for writes that bring nothing new, so that a store under much load can
    /// still be tidied up. What is refused here is not remembered: the same write may be sent again.
    pub(crate) fn check_recent_writes_capacity(&self, write: &Write) -> Result<(), Rejection> {
        let most = self.bounds.writes_bytes_max;
        let most = match write.adds_data() {
            true => most - most / 8,
            false => most,
        };
        match self.record_index.remembered.bytes() + WRITE_ROW_BYTES <= most {
            true => Ok(()),
            false => Err(self.at_limit(LimitKind::WriteBytes, most)),
        }
    }

    pub(crate) fn write(&mut self, write: &Write) -> Result<WriteResult, WriteRejection> {
        let as_whole = |why| WriteRejection { at: None, why };
        if self.feature_level() < RECORDS_LEVEL {
            return Err(as_whole(Rejection::FeatureNotActive {
                level: RECORDS_LEVEL,
            }));
        }
        let id = write_id(write);
        if let Some(first) = self.remembered(&id) {
            return self.repeat(write, first);
        }
        self.check_recent_writes_capacity(write).map_err(as_whole)?;
        let (answer, written) = match self.steps(write) {
            Ok(steps) => {
                let sums = steps.iter().filter_map(|step| match step {
                    PlannedEffect::Record { sum, .. } => *sum,
                    _ => None,
                });
                let added: Vec<i64> = sums.collect();
                self.apply_effects(write, steps);
                (
                    WriteOutcome::Done(added.clone().into()),
                    Ok(done(self.revision(), added)),
                )
            }
            Err(WriteFailure::Blocked { keys, .. }) => {
                let written = self.blocked(write, &keys);
                if write.waits {
                    return Ok(written);
                }
                (WriteOutcome::NotDone, Ok(written))
            }
            Err(WriteFailure::Refused(refused)) => (
                WriteOutcome::Refused(Box::new(refused.clone())),
                Err(refused),
            ),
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
    pub fn forecast_write(&self, write: &Write) -> WriteForecast {
        if self.feature_level() < RECORDS_LEVEL || self.remembered(&write_id(write)).is_some() {
            return WriteForecast::Rejected;
        }
        match self.steps(write) {
            Ok(_) => WriteForecast::Done,
            Err(WriteFailure::Blocked {
                keys,
                is_final: false,
            }) => WriteForecast::Waits(keys.into_iter().collect()),
            Err(_) => WriteForecast::Rejected,
        }
    }

    fn repeat(&self, write: &Write, first: &WriteRow) -> Result<WriteResult, WriteRejection> {
        if first.body_hash != write.body_hash {
            let request_id = write.request_id.clone();
            return Err(WriteRejection {
                at: None,
                why: Rejection::RequestIdReused { request_id },
            });
        }
        match &first.answer {
            WriteOutcome::Done(added) => Ok(done(first.revision, added.to_vec())),
            WriteOutcome::Refused(refused) => Err((**refused).clone()),
            WriteOutcome::NotDone => {
                let keys = match self.steps(write) {
                    Err(WriteFailure::Blocked { keys, .. }) => keys,
                    _ => BTreeSet::new(),
                };
                Ok(self.blocked(write, &keys))
            }
        }
    }

    fn blocked(&self, write: &Write, keys: &BTreeSet<Key>) -> WriteResult {
        let namespace = self.index.namespace(&write.namespace);
        let rows = keys
            .iter()
            .filter_map(|key| self.live_record(namespace?, key));
        let mut bytes = 0;
        let fitting = rows.enumerate().take_while(|(place, row)| {
            bytes += response_bytes(row);
            *place == 0 || bytes <= WRITE_BYTES_MAX
        });
        WriteResult {
            done: false,
            revision: self.revision(),
            added: Vec::new(),
            found: fitting.map(|(_, row)| self.view_record(row)).collect(),
        }
    }

    /// Checks the write, and returns a step for each effect.
    fn steps(&self, write: &Write) -> Result<Vec<PlannedEffect>, WriteFailure> {
        self.check_subjects(write)?;
        let known = self.index.namespace(&write.namespace);
        let mut before = WriteContext {
            state: self,
            namespace: &write.namespace,
            number: known.unwrap_or_else(|| self.next_namespace()),
            held: BTreeSet::new(),
            together: OtherEffects::default(),
        };
        for effect in &write.effects {
            if let EffectTarget::HeldTask { id, finishes } = effect.rule().subject() {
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
                    checked.map_err(|why| refused(WritePart::Condition(place as u32), why))?;
                    match held {
                        HeldLease::Record { key, .. } => _ = before.held.insert(key),
                        HeldLease::Task { id, .. } => before.together.held.push(id),
                    }
                }
            }
        }
        let (mut steps, mut wrong) = (Vec::new(), None);
        for (place, effect) in write.effects.iter().enumerate() {
            let step = effect.rule().check(&before);
            // Another task with the unique key state_now for the one that this effect would create.
            let creates_none = matches!(step, Ok(PlannedEffect::Nothing));
            match step {
                Ok(step) => steps.push(step),
                Err(EffectError::Blocked(key)) => _ = blocked.insert(key),
                Err(EffectError::Rejected(why)) => {
                    wrong.get_or_insert_with(|| refused(WritePart::Effect(place as u32), why));
                }
            }
            let created = effect.creates().filter(|_| !creates_none);
            let created = created.map(|(_, task)| &task.id);
            before.together.created.extend(created);
        }
        if !blocked.is_empty() {
            return Err(WriteFailure::Blocked {
                keys: blocked,
                is_final,
            });
        }
        match wrong {
            Some(wrong) => Err(wrong),
            None => {
                self.check_combined_capacity(write, &steps)?;
                self.check_net_growth(&steps)?;
                if self.feature_level() >= 4 {
                    self.check_concurrency(&steps)?;
                }
                Ok(steps)
            }
        }
    }

    /// All effects look at the state before the write, so no two may change the same record or task.
    fn check_subjects(&self, write: &Write) -> Result<(), WriteFailure> {
        let mut changed = HashSet::new();
        for (place, effect) in write.effects.iter().enumerate() {
            let mut singles = effect.rule().subject().singles();
            if let Some(twice) = singles.find(|single| !changed.insert(*single)) {
                let why = self.changed_twice(twice.into());
                return Err(refused(WritePart::Effect(place as u32), why));
            }
        }
        Ok(())
    }

    /// Each create was checked alone, and all effects together must fit as well. The last one that takes room is
    /// named.
    fn check_combined_capacity(
        &self,
        write: &Write,
        steps: &[PlannedEffect],
    ) -> Result<(), WriteFailure> {
        let mut queues = BTreeSet::new();
        let (mut records, mut tasks) = (Vec::new(), Footprint::default());
        let (mut last_record, mut last_task) = (0, 0);
        for (place, step) in steps.iter().enumerate() {
            match step {
                PlannedEffect::Record { row, .. } => {
                    records.push(row);
                    if !row.removed {
                        last_record = place;
                    }
                }
                PlannedEffect::Create(plan) => {
                    if let CreatePlan::New { queue, task, .. } = &**plan {
                        tasks.tasks += 1;
                        tasks.payload_bytes += task.payload.len() as u64;
                        if let TargetQueue::New(_, name) = queue {
                            queues.insert(name);
                        }
                        last_task = place;
                    }
                }
                _ => {}
            }
        }
        tasks.queues = queues.len();
        let full = |place, why| refused(WritePart::Effect(place as u32), why);
        let room = self.check_record_capacity(&write.namespace, &records);
        room.map_err(|why| full(last_record, why))?;
        if tasks.tasks > 0 {
            let room = self.check_capacity(&write.namespace, &tasks);
            room.map_err(|why| full(last_task, why))?;
        }
        Ok(())
    }

    /// Checks the net effect on each queue against its length limits. A rejection names the queue's last create.
    fn check_net_growth(&self, steps: &[PlannedEffect]) -> Result<(), WriteFailure> {
        let mut queues: BTreeMap<_, (Growth, usize)> = BTreeMap::new();
        for (place, step) in steps.iter().enumerate() {
            let growth = match step {
                PlannedEffect::Create(plan) => Growth::of_create(self, plan),
                PlannedEffect::Settle(plan) => Growth::of_settle(self, plan),
                _ => None,
            };
            if let Some((queue, growth)) = growth {
                let (sum, last_create) = queues.entry(queue).or_default();
                *sum += growth;
                if matches!(step, PlannedEffect::Create(_)) {
                    *last_create = place;
                }
            }
        }
        queues.into_iter().try_for_each(|(queue, (growth, place))| {
            let checked = self.check_queue_limits(queue, growth);
            checked.map_err(|why| refused(WritePart::Effect(place as u32), why))
        })
    }

    /// Each extend was checked alone. Tasks that go on after their leases ran out must also keep to the limits of their
    /// queues and groups together.
    fn check_concurrency(&self, steps: &[PlannedEffect]) -> Result<(), WriteFailure> {
        // The number of tasks that go on, by queue, and by group.
        let mut resuming: BTreeMap<_, u64> = BTreeMap::new();
        for (place, step) in steps.iter().enumerate() {
            let PlannedEffect::Extend(plan) = step else {
                continue;
            };
            let row = self.tables.tasks.get(plan.seq);
            let Some(row) = row.filter(|row| row.state() != TaskState::Running) else {
                continue;
            };
            let (in_queue, in_group) = self.free_slots(row);
            let of_group = self.group(row.seq).map(|group| (Some(group), in_group));
            let mut limits = iter::once((None, in_queue)).chain(of_group);
            let fits = limits.all(|(group, room)| {
                let count = resuming.entry((row.queue, group)).or_default();
                *count += 1;
                *count <= room
            });
            if !fits {
                let id = row.id.clone();
                return Err(refused(
                    WritePart::Effect(place as u32),
                    Rejection::LeaseLost { id },
                ));
            }
        }
        Ok(())
    }

    fn apply_effects(&mut self, write: &Write, steps: Vec<PlannedEffect>) {
        for step in steps {
            match step {
                PlannedEffect::Record { row, .. } => {
                    // The first record of a namespace makes it.
                    self.add_namespace(&write.namespace);
                    self.set_record(row);
                }
                PlannedEffect::Create(plan) => _ = CreateRequest::act(self, *plan),
                PlannedEffect::Settle(plan) => _ = Settle::act(self, plan),
                PlannedEffect::Extend(plan) => _ = Extend::act(self, plan),
                PlannedEffect::Nothing => {}
            }
        }
    }
}

fn refused(at: WritePart, why: Rejection) -> WriteFailure {
    WriteFailure::Refused(WriteRejection { at: Some(at), why })
}

fn done(revision: u64, added: Vec<i64>) -> WriteResult {
    WriteResult {
        done: true,
        revision,
        added,
        found: Vec::new(),
    }
}
