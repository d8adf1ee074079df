//! How much a planned change adds to the protected bytes of its namespace.

use super::{
    Condition, CreatePlan, Effect, ExtendPlan, PlannedEffect, Scans, SettleAction, SettlePlan,
    TargetQueue, Write,
};
use crate::data::{Demand, OutcomeClass, State};
use crate::model::{
    Details, Feature, Link, Links, QueueId, Seq, StepOptions, TaskOptions, TaskRow, charge,
};
use limits::WRITE_ROW_BYTES;

impl State {
    pub(super) fn demand_of_create(&self, plan: &CreatePlan) -> Demand {
        let CreatePlan::New {
            queue,
            task,
            options,
            replaced,
        } = plan
        else {
            return Demand::default();
        };
        let group = &*options.links.group;
        let known = match queue {
            TargetQueue::Known(id) => Ok(*id),
            TargetQueue::New(_, name) => Err(name),
        };
        let charges = [
            Some(charge::new_task(&task.id, &task.kind, &task.content_type)),
            known.err().map(charge::queue),
            options
                .unique
                .as_ref()
                .map(|it| charge::unique_key(&it.key)),
            options.details.as_ref().map(|it| charge::details(it, "")),
            Some(self.link_bytes(options)),
        ];
        let memory =
            charges.into_iter().flatten().sum::<u64>() + self.new_group_bytes(known.ok(), group);
        let added = Demand {
            memory: memory as i64,
            payloads: task.payload.len() as i64,
        };
        // A replaced step stays with its workflow.
        let replaced = replaced
            .and_then(|seq| self.row(seq))
            .filter(|row| row.step().is_none());
        replaced.map_or(added, |row| added + demand_of_removal(row))
    }

    /// The most that a new task's group and links add, to it and to the tasks that it names.
    fn link_bytes(
        &self,
        TaskOptions {
            links,
            step,
            details,
            ..
        }: &TaskOptions,
    ) -> u64 {
        let (level, has_parent) = (self.feature_level(), links.parent.is_some());
        let bytes = |has: bool, bytes: u64| u64::from(has) * bytes;
        if level.has(Feature::WorkflowRules) {
            return bytes(!links.group.is_empty(), charge::links(&links.group))
                + bytes(
                    has_parent || *step != StepOptions::default(),
                    charge::STEP_BYTES,
                )
                + bytes(has_parent, charge::STEP_BYTES);
        }
        let may_join = has_parent || details.as_ref().is_some_and(|it| it.needs_success);
        bytes(*links != Links::default(), charge::links(&links.group))
            + bytes(has_parent, charge::LEGACY_CHILDREN_BYTES)
            + bytes(step.has_legacy_option(), 2 * charge::LEGACY_STEP_BYTES)
            + bytes(
                may_join && level.has(Feature::WorkflowMembership),
                charge::LEGACY_WORKFLOW_BYTES,
            )
    }

    pub(super) fn demand_of_settle(&self, plan: &SettlePlan) -> Demand {
        let SettlePlan::New {
            seq,
            action: SettleAction::Complete { result },
        } = plan
        else {
            return Demand::default();
        };
        let Some(row) = self.tables.tasks.get(*seq) else {
            return Demand::default();
        };
        match self.result_keeper(row) {
            Some(_) => Demand {
                memory: result.len() as i64,
                payloads: -i64::from(row.payload_bytes),
            },
            None => demand_of_removal(row),
        }
    }

    pub(super) fn demand_of_extend(&self, plan: &ExtendPlan) -> Demand {
        match self.row(plan.seq).and_then(TaskRow::details) {
            _ if plan.progress.is_empty() => Demand::default(),
            Some(row) => Demand::of_change(
                charge::details(&row.details, &row.progress),
                charge::details(&row.details, &plan.progress),
            ),
            None => Demand::of_change(0, charge::details(&Details::default(), &plan.progress)),
        }
    }

    /// A dead letter is protected already, but its group and the results of its children may not be.
    pub(crate) fn demand_of_redrive(&self, row: &TaskRow, scans: &mut Scans) -> Demand {
        let results = *scans.result_bytes.entry(row.seq).or_insert_with(|| {
            let results = self.unretained_results(row.seq);
            results.map(charge::task).sum()
        });
        let group = row.group().map_or("", |group| group);
        Demand::of_change(0, results + self.new_group_bytes(Some(row.queue), group))
    }

    pub(super) fn demand_of_effect(&self, planned: &PlannedEffect) -> Demand {
        match planned {
            PlannedEffect::Record { row, .. } => {
                let key = (row.namespace.into(), 0, row.key_bytes());
                let before = self.tables.records.live.get(key);
                let after = if row.removed { 0 } else { charge::record(row) };
                Demand::of_change(before.map_or(0, |row| charge::record(row)), after)
            }
            PlannedEffect::Create(plan) => self.demand_of_create(plan),
            PlannedEffect::Settle(plan) => self.demand_of_settle(plan),
            PlannedEffect::Extend(plan) => self.demand_of_extend(plan),
            PlannedEffect::Nothing => Demand::default(),
        }
    }

    /// `plans` is `None` if the transaction does not commit, or can do without an outcome.
    pub(super) fn outcome_class(
        &self,
        write: &Write,
        plans: Option<&[PlannedEffect]>,
    ) -> OutcomeClass {
        let Some(plans) = plans else {
            return OutcomeClass::Expendable;
        };
        let has = |is_it: fn(&Effect) -> bool| write.effects.iter().any(is_it);
        let releases = has(|it| matches!(it, Effect::Release(_)))
            && !has(|it| matches!(it, Effect::Acquire(_)));
        let growth: i64 = plans
            .iter()
            .map(|it| self.demand_of_effect(it).memory)
            .sum();
        let is_leased = has(|it| matches!(it, Effect::Settle(_)))
            || write
                .conditions
                .iter()
                .any(|it| matches!(it, Condition::Lease(_)));
        if releases || growth + (WRITE_ROW_BYTES + charge::OUTCOME_BYTES) as i64 <= 0 {
            OutcomeClass::Freeing
        } else if is_leased {
            OutcomeClass::Leased
        } else {
            OutcomeClass::Unleased
        }
    }

    /// The task for whose sake this one's result would be kept. A last step's result may always become history.
    pub(super) fn result_keeper(&self, row: &TaskRow) -> Option<Seq> {
        match row.extras().link.as_deref()? {
            Link::Step(step) => step.parent,
            Link::Legacy(link) => self.legacy_result_keeper(row.seq, link),
        }
    }

    pub(super) fn new_group_bytes(&self, queue: Option<QueueId>, group: &str) -> u64 {
        let has_turn = |queue| self.tables.turns.contains_key(&(queue, group.into()));
        match group.is_empty() || queue.is_some_and(has_turn) {
            true => 0,
            false => charge::group(group),
        }
    }
}

/// The task becomes history.
fn demand_of_removal(row: &TaskRow) -> Demand {
    Demand {
        memory: -(charge::task(row) as i64),
        payloads: -i64::from(row.payload_bytes),
    }
}
