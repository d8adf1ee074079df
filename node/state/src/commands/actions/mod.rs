//! Administrative actions: retry, cancel or delete tasks by id, filter or workflow, whoever holds their leases.

mod plan;
mod steps;
mod stored;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(crate) use self::plan::ActionPlan;
use self::steps::Named;
use super::outcome::{BulkProgress, Outcome, Settled};
use crate::data::State;
use crate::model::{
    Caller, Feature, Name, Permission, Rejection, Seen, Seq, TaskId, TaskRow, TaskState,
};
pub use crate::query::TaskFilter;
use limits::LIST_SCAN_ROWS_MAX;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "stored::TaskAction", into = "stored::TaskAction")]
pub struct TaskAction {
    pub namespace: Name,
    pub target: Target,
    pub action: Action,
    /// The action must not change a task that has changed since. From feature level 11 on.
    pub seen: Option<Seen>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    Ids(Vec<TaskId>),
    /// All matching tasks, up to a limit per entry.
    Filter(TaskFilter),
    // From feature level 7 on:
    /// The tasks that a search found, in ascending order, if they still match the filter.
    Found(Box<TaskFilter>, Vec<u64>),
    // From feature level 8 on:
    /// All steps of the workflow that this task belongs to.
    Workflow(TaskId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Retries a discarded or cancelled task with its attempts reset, or makes a waiting task available now.
    Run,
    /// Cancels the task. Its worker, if any, loses the lease.
    Cancel,
    /// Deletes the task, which frees its id. Spares the steps of running and stuck workflows.
    Delete,
    /// Like `Delete`, but also keeps what `legacy_workflows` still need. From feature level 9 on.
    Prune,
    /// Like `Prune` while such a workflow has an unfinished step, and then like `Delete`. From feature level 10 on.
    Purge,
    // From feature level 11 on:
    /// Like `Run`, but skips a task that has expired.
    RunUnexpired,
    /// Like `Delete`, but takes a step with its whole workflow, whatever that is doing.
    ForceDelete,
}

impl Action {
    /// `Run`, `Cancel` or `Delete`.
    pub fn kind(self) -> Action {
        match self {
            Action::Prune | Action::Purge | Action::ForceDelete => Action::Delete,
            Action::RunUnexpired => Action::Run,
            other => other,
        }
    }

    /// Whether a bulk action leaves the task alone, and reports that.
    pub fn spares(self, state: &State, row: &TaskRow) -> bool {
        match self {
            Action::RunUnexpired if state.is_expired(row) => true,
            _ if row.step().is_some() => state.spares_step(self, row),
            Action::Prune => state.is_spared(row),
            Action::Purge => state.is_in_use(row),
            _ => false,
        }
    }

    pub fn changes(self, state: &State, row: &TaskRow) -> bool {
        match row.step() {
            Some(_) => steps::concerns(self, row) && !self.spares(state, row),
            None => ActionPlan::of(state, row, self)
                .is_ok_and(|it| !matches!(it, ActionPlan::Unchanged(_))),
        }
    }

    /// Whether a bulk action must look at the task. Acting on one task may end the reason to spare another.
    pub fn selects(self, state: &State, row: &TaskRow) -> bool {
        match row.step() {
            Some(_) => steps::concerns(self, row),
            None => self.kind().changes(state, row),
        }
    }
}

/// What one command has learned, so that it passes over a workflow only once.
#[derive(Default)]
pub(crate) struct Scans {
    /// The joins that a retry has visited.
    joins: BTreeSet<Seq>,
    /// The workflows that a filter has been applied to as a whole.
    matched: BTreeSet<Seq>,
    /// The workflows in which the action was rejected after a pass.
    rejected: BTreeMap<Seq, Rejection>,
    /// For `legacy_workflows`: the parents whose dead letters have been cancelled, and the results that a retry of each
    /// task would retain.
    pub cancelled: BTreeSet<Seq>,
    pub result_bytes: BTreeMap<Seq, u64>,
}

/// A task that a filter has selected.
enum Match {
    Task(ActionPlan),
    /// With its state at that time. An action on an earlier match may take this step too.
    Step(TaskState),
}

impl State {
    pub(crate) fn act(&mut self, by: Option<&Caller>, act: TaskAction) -> Outcome {
        match &act.target {
            Target::Ids(ids) => self.act_on_ids(by, &act, ids),
            Target::Filter(filter) => self.act_on_all(by, &act, filter, None),
            Target::Found(filter, found) => self.act_on_all(by, &act, filter, Some(found)),
            Target::Workflow(id) => match self.act_on_workflow(by, &act, id) {
                Ok(tasks) => Outcome::ActedOnAll {
                    tasks,
                    next_after_seq: 0,
                },
                Err(rejection) => Outcome::ActRejected(rejection),
            },
        }
    }

    fn act_on_ids(&mut self, by: Option<&Caller>, act: &TaskAction, ids: &[TaskId]) -> Outcome {
        let (namespace, action) = (&act.namespace, act.action);
        let scans = &mut Scans::default();
        // Acting on one task can change another, which is no news to the caller.
        let guarded = ids.iter().filter(|_| act.seen.is_some());
        let rows = guarded.filter_map(|id| self.task(namespace, id));
        let changed = rows.filter(|row| row.has_changed_since(act.seen));
        let changed = BTreeSet::from_iter(changed.map(|row| row.seq));
        let results = Vec::from_iter(ids.iter().map(|id| {
            self.check_task(by, Permission::Manage, namespace, id)?;
            // A resent action that has nothing left to do succeeds.
            if !changed.is_empty()
                && let Some(row) = self.task(namespace, id)
                && changed.contains(&row.seq)
                && action.changes(self, row)
            {
                return Err(Rejection::TaskChanged { id: id.clone() });
            }
            if let Some(row) = self.task(namespace, id).filter(|row| row.step().is_some()) {
                let (seq, state) = (row.seq, row.state());
                self.act_on_step(by, act, seq, Named::ById(state), scans)?;
                let (state, revision) = self
                    .row(seq)
                    .map_or((state, self.revision()), |it| (it.state(), it.revision));
                return Ok(Settled { state, revision });
            }
            if action == Action::Cancel {
                self.cancel_dead_letters(by, namespace, id, scans);
            }
            self.act_on(namespace, id.clone(), action, scans)
        }));
        let reports = action == Action::Cancel && self.feature_level().has(Feature::WorkflowStatus);
        let continues = |position: &u32| {
            let position = *position as usize;
            let row = || self.task(namespace, &ids[position]);
            reports
                && results[position].is_ok()
                && row().is_some_and(|row| self.workflow_continues(row.seq))
        };
        match Vec::from_iter((0..ids.len() as u32).filter(continues)) {
            positions if positions.is_empty() => Outcome::Acted(results),
            positions => Outcome::Continuing { results, positions },
        }
    }

    /// Returns the number of steps that changed.
    fn act_on_workflow(
        &mut self,
        by: Option<&Caller>,
        act: &TaskAction,
        id: &TaskId,
    ) -> Result<u64, Rejection> {
        self.check_task(by, Permission::Manage, &act.namespace, id)?;
        let row = self.task(&act.namespace, id);
        let row = row.ok_or_else(|| Rejection::TaskNotFound { id: id.clone() })?;
        let Some(step) = row.step() else {
            return self.act_on_legacy_workflow(by, act, row.seq);
        };
        if act.seen.is_some() {
            self.check_steps_unchanged(act, &self.steps_of(step.workflow))?;
        }
        // A closed workflow may have lost its last step.
        let last = self.row(step.workflow).unwrap_or(row).seq;
        self.act_on_step(by, act, last, Named::AsWorkflow, &mut Scans::default())
    }

    /// A retry takes only dead-lettered and cancelled steps, so the others may go on meanwhile.
    pub(crate) fn check_steps_unchanged(
        &self,
        act: &TaskAction,
        steps: &[Seq],
    ) -> Result<(), Rejection> {
        let is_affected =
            |row: &TaskRow| act.action.kind() != Action::Run || steps::has_stopped(row);
        let guarded = steps.iter().filter(|_| act.seen.is_some());
        let mut rows = guarded.filter_map(|seq| self.tables.tasks.get(*seq));
        match rows.find(|row| is_affected(row) && row.has_changed_since(act.seen)) {
            Some(row) => Err(Rejection::TaskChanged { id: row.id.clone() }),
            None => Ok(()),
        }
    }

    pub(super) fn act_on(
        &mut self,
        namespace: &Name,
        id: TaskId,
        action: Action,
        scans: &mut Scans,
    ) -> Result<Settled, Rejection> {
        let row = self.task(namespace, &id);
        let row = row.ok_or(Rejection::TaskNotFound { id })?;
        let plan = ActionPlan::of(self, row, action)?;
        plan.check_space(self, namespace, scans)?;
        Ok(plan.act(self))
    }

    fn act_on_all(
        &mut self,
        by: Option<&Caller>,
        act: &TaskAction,
        filter: &TaskFilter,
        among: Option<&[u64]>,
    ) -> Outcome {
        let (matches, next_after_seq) = self.find_matches(act, filter, among);
        let mut progress = BulkProgress {
            next_after_seq,
            ..BulkProgress::default()
        };
        let scans = &mut Scans::default();
        for (seq, found) in matches {
            let row = self.row(seq);
            if row.is_some_and(|row| act.action.spares(self, row)) {
                progress.spared += 1;
                continue;
            }
            let is_needed = act.action.kind() == Action::Delete
                && self.feature_level().has(Feature::WorkflowStatus)
                && row.is_some_and(|row| self.is_needed(row));
            let may_act = progress.tasks == 0 || self.may_move_steps();
            let acted = may_act.then(|| match found {
                Match::Task(plan) => {
                    let checked = plan.check_space(self, &act.namespace, &mut Scans::default());
                    checked.map(|()| _ = plan.act(self))
                }
                Match::Step(state) => {
                    let others = self.steps_to_cancel_with(seq, act, filter, among, scans);
                    self.act_on_step(by, act, seq, Named::ByFilter(state), scans)?;
                    for (seq, state) in others {
                        // A rejection is reported when the scan reaches that step.
                        let _ = self.act_on_step(by, act, seq, Named::ByFilter(state), scans);
                    }
                    Ok(())
                }
            });
            match acted {
                Some(Ok(())) => {
                    progress.tasks += 1;
                    progress.needed += u64::from(is_needed);
                }
                Some(Err(rejection)) if rejection.is_futile_retry() => progress.spared += 1,
                Some(Err(rejection)) if progress.tasks == 0 => {
                    return Outcome::ActRejected(rejection);
                }
                // The caller resumes at this task, and gets any rejection then.
                _ => {
                    progress.next_after_seq = seq.0 - 1;
                    break;
                }
            }
        }
        progress.into()
    }

    /// The later matches in the workflow of a match. Its cancel may stop them, and the next entry would then miss them.
    fn steps_to_cancel_with(
        &self,
        first: Seq,
        act: &TaskAction,
        filter: &TaskFilter,
        among: Option<&[u64]>,
        scans: &mut Scans,
    ) -> Vec<(Seq, TaskState)> {
        let found = self
            .row(first)
            .and_then(|row| Some((row.queue, row.step()?.workflow)));
        let Some((queue, workflow)) =
            found.filter(|it| act.action == Action::Cancel && scans.matched.insert(it.1))
        else {
            return Vec::new();
        };
        let later = self.index.workflows.steps.after(workflow, first);
        let later =
            later.filter(|seq| among.is_none_or(|found| found.binary_search(&seq.0).is_ok()));
        let rows = later.filter_map(|seq| self.row(seq));
        let rows = rows.filter(|row| {
            row.queue == queue && !row.has_changed_since(act.seen) && filter.matches(row)
        });
        rows.filter(|row| steps::concerns(act.action, row))
            .map(|row| (row.seq, row.state()))
            .collect()
    }

    /// Whether deleting the task takes something from a workflow that can go on.
    pub fn is_needed(&self, row: &TaskRow) -> bool {
        self.is_live_step(row) || row.legacy_link().is_some() && self.is_spared(row)
    }

    /// Scans a queue in creation order, skipping tasks that are already in the requested state.
    fn find_matches(
        &self,
        act: &TaskAction,
        filter: &TaskFilter,
        among: Option<&[u64]>,
    ) -> (Vec<(Seq, Match)>, u64) {
        let (mut matches, action) = (Vec::new(), act.action);
        let Some(queue) = self.queue_id(&act.namespace, &filter.queue) else {
            return (matches, 0);
        };
        let mut last = filter.after_seq;
        let seqs: &mut dyn Iterator<Item = Seq> = match among {
            Some(found) => &mut found
                .iter()
                .copied()
                .filter(|seq| *seq > filter.after_seq)
                .map(Seq),
            None => &mut self.index.queues[queue].tasks.after(filter.after_seq),
        };
        for (scanned, seq) in seqs.enumerate() {
            if matches.len() == self.limits.tick_items_max || scanned == LIST_SCAN_ROWS_MAX {
                return (matches, last);
            }
            let row = self.tables.tasks.get(seq);
            let row = row.filter(|row| !row.has_changed_since(act.seen));
            let wanted = row.filter(|row| row.queue == queue && filter.matches(row));
            let found = wanted.and_then(|row| match row.step() {
                Some(_) => steps::concerns(action, row).then_some(Match::Step(row.state())),
                None => match ActionPlan::of(self, row, action.kind()) {
                    Err(_) | Ok(ActionPlan::Unchanged(_)) => None,
                    Ok(plan) => Some(Match::Task(plan)),
                },
            });
            matches.extend(found.map(|found| (seq, found)));
            last = seq.0;
        }
        (matches, 0)
    }
}
