//! Executes a transaction: every check reads the state before it, and then all effects are applied.
//!
//! ```text
//! known request id ─▶ the stored outcome
//! otherwise ─▶ leases held? ─▶ not blocked? ─▶ effects valid? ─▶ within limits together? ─▶ apply all effects
//! ```
//!
//! The outcome is stored, so that a retry can neither apply twice nor succeed after a rejection.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::iter;

use crate::commands::{
    Condition, CreateRequest, Effect, EffectError, EffectTarget, Extend, HeldLease, PlannedEffect,
    Settle, Write, WriteContext, WriteForecast, WriteResult, write_id,
};
use crate::data::{OtherEffects, State, Tier};
use crate::legacy::legacy_conflict_rejection;
use crate::model::{
    Changed, Feature, Key, LimitKind, Rejection, TaskState, WriteOutcome, WritePart,
    WriteRejection, WriteRow,
};
use crate::query::response_bytes;
use limits::{WRITE_BYTES_MAX, WRITE_ROW_BYTES};

enum WriteFailure {
    /// The records that block the transaction.
    Blocked {
        keys: BTreeSet<Key>,
        /// Waiting cannot help, because a record never returns to an earlier revision.
        is_final: bool,
    },
    Rejected(WriteRejection),
}

impl State {
    pub(crate) fn write(&mut self, write: &Write) -> Result<WriteResult, WriteRejection> {
        if !self.feature_level().has(Feature::Records) {
            let level = Feature::Records.level();
            return Err(whole_write(Rejection::FeatureNotActive { level }));
        }
        let id = write_id(write);
        if let Some(first) = self.recent_write(&id) {
            return self.repeat(write, first);
        }
        self.check_recent_writes_capacity(write)
            .map_err(whole_write)?;
        let planned = self.plans(write);
        match &planned {
            // These outcomes are not stored, because the same request is sent again.
            Err(WriteFailure::Blocked { keys, .. }) if write.waits => {
                return Ok(self.blocked(write, keys));
            }
            Err(WriteFailure::Rejected(it)) if it.rejection.is_temporary() => {
                return Err(it.clone());
            }
            _ => {}
        }
        // Repeating an extend is harmless, so its outcome is the first to go without space.
        let is_optional = write.only_extends() && self.feature_level().has(Feature::OutcomeTiers);
        let class = self.outcome_class(write, planned.as_deref().ok().filter(|_| !is_optional));
        let is_stored = match self.check_outcome_space(&write.namespace, class) {
            Err(rejection) if !is_optional => return Err(whole_write(rejection)),
            space => space.is_ok(),
        };
        let (outcome, written) = match planned {
            Ok(plans) => {
                let sums = plans.iter().filter_map(|planned| match planned {
                    PlannedEffect::Record { sum, .. } => *sum,
                    _ => None,
                });
                let added: Vec<i64> = sums.collect();
                self.apply_effects(write, plans);
                (
                    WriteOutcome::Done(added.clone().into()),
                    Ok(done(self.revision(), added)),
                )
            }
            Err(WriteFailure::Blocked { keys, .. }) => {
                (WriteOutcome::NotDone, Ok(self.blocked(write, &keys)))
            }
            Err(WriteFailure::Rejected(rejected)) => (
                WriteOutcome::Rejected(Box::new(rejected.clone())),
                Err(rejected),
            ),
        };
        if !is_stored {
            return written;
        }
        self.add_recent_write(WriteRow {
            revision: self.revision(),
            id,
            body_hash: write.body_hash,
            lease_time_ms: self.now().lease_time_ms,
            outcome,
            namespace: self
                .tables
                .capacity
                .and_then(|_| self.index.namespace(&write.namespace)),
        });
        written
    }

    /// Predicts the outcome, so that the leader knows whether to wait. Only apply decides.
    pub fn forecast_write(&self, write: &Write) -> WriteForecast {
        if !self.feature_level().has(Feature::Records)
            || self.recent_write(&write_id(write)).is_some()
        {
            return WriteForecast::Rejected;
        }
        match self.plans(write) {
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
            return Err(whole_write(Rejection::RequestIdReused { request_id }));
        }
        match &first.outcome {
            WriteOutcome::Done(added) => Ok(done(first.revision, added.to_vec())),
            WriteOutcome::Rejected(rejected) => Err((**rejected).clone()),
            WriteOutcome::NotDone => {
                let keys = match self.plans(write) {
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
        let fitting = rows.enumerate().take_while(|(index, row)| {
            bytes += response_bytes(row);
            *index == 0 || bytes <= WRITE_BYTES_MAX
        });
        WriteResult {
            done: false,
            revision: self.revision(),
            added: Vec::new(),
            found: fitting.map(|(_, row)| self.view_record(row)).collect(),
        }
    }

    fn plans(&self, write: &Write) -> Result<Vec<PlannedEffect>, WriteFailure> {
        self.check_targets(write)?;
        let known = self.index.namespace(&write.namespace);
        let mut context = WriteContext {
            state: self,
            namespace: &write.namespace,
            namespace_id: known.unwrap_or_else(|| self.next_namespace()),
            held: BTreeSet::new(),
            other_effects: OtherEffects { creates: write.new_tasks().count(), ..OtherEffects::default() },
            creates_workflow: write
                .effects
                .iter()
                .any(|it| matches!(it, Effect::CreateTask(create) if create.new.is_step(self.feature_level()))),
        };
        for effect in &write.effects {
            if let EffectTarget::HeldTask { id, finishes } = effect.rule().target() {
                let other_effects = &mut context.other_effects;
                other_effects.held.insert(id);
                other_effects.finished.extend(finishes.then_some(id));
            }
        }
        let (mut blocked, mut is_final) = (BTreeSet::new(), false);
        for (index, condition) in write.conditions.iter().enumerate() {
            match condition {
                Condition::Record { key, revision } => {
                    let found = context.record(key).map_or(0, |row| row.revision);
                    if found != *revision {
                        blocked.insert(key.clone());
                        is_final |= *revision != 0;
                    }
                }
                Condition::Lease(held) => {
                    let checked = context.check_held(held);
                    checked.map_err(|rejection| {
                        rejected(WritePart::Condition(index as u32), rejection)
                    })?;
                    match held {
                        HeldLease::Record { key, .. } => _ = context.held.insert(key),
                        HeldLease::Task { id, .. } => _ = context.other_effects.held.insert(id),
                    }
                }
            }
        }
        let (mut plans, mut first_error) = (Vec::new(), None);
        for (index, effect) in write.effects.iter().enumerate() {
            let planned = effect.rule().check(&context);
            // Another task holds the unique key, so this effect creates nothing.
            let creates_none = matches!(planned, Ok(PlannedEffect::Nothing));
            match planned {
                Ok(planned) => plans.push(planned),
                Err(EffectError::Blocked(key)) => _ = blocked.insert(key),
                Err(EffectError::Rejected(rejection)) => {
                    first_error.get_or_insert_with(|| effect_rejected(index, rejection));
                }
            }
            let created = effect.creates().filter(|_| !creates_none);
            let created = created.map(|(_, task)| &task.id);
            context.other_effects.created.extend(created);
        }
        if !blocked.is_empty() {
            return Err(WriteFailure::Blocked {
                keys: blocked,
                is_final,
            });
        }
        if let Some(error) = first_error {
            return Err(error);
        }
        let OtherEffects { held, created, .. } = &context.other_effects;
        let tier = match held.is_empty() && !created.is_empty() {
            true => Tier::Producer,
            false => Tier::Worker,
        };
        self.check_limits_together(&write.namespace, &plans, tier)
            .map_err(WriteFailure::Rejected)?;
        if self.feature_level().has(Feature::TransactionConcurrency) {
            self.check_concurrency(&plans)?;
        }
        Ok(plans)
    }

    /// The last eighth of the limit is reserved for transactions that add no data, so that a busy store can still be
    /// cleaned up. This rejection is not stored, so the transaction can be retried.
    pub(crate) fn check_recent_writes_capacity(&self, write: &Write) -> Result<(), Rejection> {
        let max = self.limits.writes_bytes_max;
        let max = match write.adds_data() {
            true => max - max / 8,
            false => max,
        };
        match self.record_index.recent_writes.bytes() + WRITE_ROW_BYTES <= max {
            true => Ok(()),
            false => Err(self.at_limit(LimitKind::WriteBytes, max)),
        }
    }

    /// All effects read the state before the transaction, so no two may change the same record or task.
    fn check_targets(&self, write: &Write) -> Result<(), WriteFailure> {
        let mut changed = HashSet::new();
        for (index, effect) in write.effects.iter().enumerate() {
            let mut exclusive_targets = effect.rule().target().exclusive_targets();
            if let Some(duplicate) = exclusive_targets.find(|target| !changed.insert(*target)) {
                let rejection = self.changed_twice(duplicate.into());
                return Err(effect_rejected(index, rejection));
            }
        }
        Ok(())
    }

    pub(crate) fn changed_twice(&self, what: Changed) -> Rejection {
        match self.feature_level().has(Feature::TypedErrors) {
            false => legacy_conflict_rejection(what),
            true => Rejection::ChangedTwice { what },
        }
    }

    /// Checks that the tasks resuming after an expired lease fit the queue and group concurrency limits together.
    fn check_concurrency(&self, plans: &[PlannedEffect]) -> Result<(), WriteFailure> {
        // Resuming tasks per queue and per group.
        let mut resuming: BTreeMap<_, u64> = BTreeMap::new();
        for (index, planned) in plans.iter().enumerate() {
            let PlannedEffect::Extend(plan) = planned else {
                continue;
            };
            let row = self.tables.tasks.get(plan.seq);
            let Some(row) = row.filter(|row| row.state() != TaskState::Running) else {
                continue;
            };
            let (in_queue, in_group) = self.free_slots(row);
            let of_group = row.group().map(|group| (Some(group), in_group));
            let mut limits = iter::once((None, in_queue)).chain(of_group);
            let fits = limits.all(|(group, slots)| {
                let count = resuming.entry((row.queue, group)).or_default();
                *count += 1;
                *count <= slots
            });
            if !fits {
                let id = row.id.clone();
                return Err(effect_rejected(index, Rejection::LeaseLost { id }));
            }
        }
        Ok(())
    }

    fn apply_effects(&mut self, write: &Write, plans: Vec<PlannedEffect>) {
        let last_seq = self.tables.meta.last_seq;
        for planned in plans {
            match planned {
                PlannedEffect::Record { row, .. } => {
                    // A namespace is created with its first record.
                    self.add_namespace(&write.namespace);
                    self.set_record(row);
                }
                PlannedEffect::Create(plan) => _ = CreateRequest::act(self, *plan),
                PlannedEffect::Settle(plan) => _ = Settle::act(self, plan),
                PlannedEffect::Extend(plan) => _ = Extend::act(self, plan),
                PlannedEffect::Nothing => {}
            }
        }
        self.join_workflows(last_seq);
    }
}

fn whole_write(rejection: Rejection) -> WriteRejection {
    let at = None;
    WriteRejection { at, rejection }
}

fn rejected(part: WritePart, rejection: Rejection) -> WriteFailure {
    let at = Some(part);
    WriteFailure::Rejected(WriteRejection { at, rejection })
}

fn effect_rejected(index: usize, rejection: Rejection) -> WriteFailure {
    rejected(WritePart::Effect(index as u32), rejection)
}

fn done(revision: u64, added: Vec<i64>) -> WriteResult {
    WriteResult {
        done: true,
        revision,
        added,
        found: Vec::new(),
    }
}
