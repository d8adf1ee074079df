//! How much a planned change adds to the protected bytes of its namespace.

use super::actions::Scans;
use super::{
    Condition, CreatePlan, Effect, ExtendPlan, PlannedEffect, SettleAction, SettlePlan,
    TargetQueue, Write,
};
use crate::data::{Demand, OutcomeClass, State};
use crate::model::{Details, Feature, Links, QueueId, Seq, TaskRow, charge};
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
        let (links, group) = (&options.links, &*options.links.group);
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
            (*links != Links::default()).then(|| charge::links(group)),
            // Only the first child needs this.
            links.parent.as_ref().map(|_| charge::PARENT_BYTES),
            // The step that it waits with may need a row too.
            options.step.is_set().then_some(2 * charge::STEP_BYTES),
            // Whether the task joins a workflow depends on later creates.
            (self.feature_level().has(Feature::WorkflowMembership)
                && (links.parent.is_some()
                    || options.details.as_ref().is_some_and(|it| it.needs_success)))
            .then_some(charge::WORKFLOW_BYTES),
        ];
        let memory =
            charges.into_iter().flatten().sum::<u64>() + self.new_group_bytes(known.ok(), group);
        let added = Demand {
            memory: memory as i64,
            payloads: task.payload.len() as i64,
        };
        let replaced = replaced.and_then(|seq| self.tables.tasks.get(seq));
        replaced.map_or(added, |row| added + self.demand_of_removal(row))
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
        match self.result_keeper(*seq) {
            Some(_) => Demand {
                memory: result.len() as i64,
                payloads: -i64::from(row.payload_bytes),
            },
            None => self.demand_of_removal(row),
        }
    }

    pub(super) fn demand_of_extend(&self, plan: &ExtendPlan) -> Demand {
        match self.details(plan.seq) {
            _ if plan.progress.is_empty() => Demand::default(),
            Some(row) => {
                Demand::of_change(row.charge(), charge::details(&row.details, &plan.progress))
            }
            None => Demand::of_change(0, charge::details(&Details::default(), &plan.progress)),
        }
    }

    /// A dead letter is protected already, but its group and the results of its children may not be.
    pub(super) fn demand_of_redrive(&self, row: &TaskRow, scans: &mut Scans) -> Demand {
        let results = *scans.result_bytes.entry(row.seq).or_insert_with(|| {
            let results = self.unretained_results(row.seq);
            results.map(|child| self.task_bytes(child)).sum()
        });
        let group = self.group(row.seq).map_or("", |group| group);
        Demand::of_change(0, results + self.new_group_bytes(Some(row.queue), group))
    }

    /// A redrive makes its workflow live, which keeps the last step.
    pub(super) fn demand_of_live_workflow(&self, step: Seq) -> Demand {
        let last = self.last_step_to_keep(step);
        Demand::of_change(0, last.map_or(0, |row| self.task_bytes(row)))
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

    /// The task for whose sake this one's result would be retained: its parent, or itself as a workflow's last step.
    pub(super) fn result_keeper(&self, seq: Seq) -> Option<Seq> {
        match self.tables.links.get(&seq).and_then(|row| row.parent) {
            Some(parent) => self.are_results_awaited(parent).then_some(parent),
            None => self.is_kept_once_completed(seq).then_some(seq),
        }
    }

    /// The task becomes history.
    fn demand_of_removal(&self, row: &TaskRow) -> Demand {
        Demand {
            memory: -(self.task_bytes(row) as i64),
            payloads: -i64::from(row.payload_bytes),
        }
    }

    fn task_bytes(&self, row: &TaskRow) -> u64 {
        charge::task(row) + self.extra_bytes(row.seq)
    }

    fn new_group_bytes(&self, queue: Option<QueueId>, group: &str) -> u64 {
        let has_turn = |queue| self.tables.turns.contains_key(&(queue, group.into()));
        match group.is_empty() || queue.is_some_and(has_turn) {
            true => 0,
            false => charge::group(group),
        }
    }
}
