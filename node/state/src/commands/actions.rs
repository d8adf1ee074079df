//! Administrative actions: retry, cancel or delete tasks, by id, filter or workflow, regardless of who holds their leases.

mod stored;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::outcome::{BulkProgress, Outcome, Settled};
use crate::data::{State, Tier};
use crate::model::{
    Caller, Feature, Name, Permission, Phase, Rejection, Seen, Seq, TaskId, TaskRow, TaskState,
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
    /// Deletes the task immediately, which frees its id.
    Delete,
    /// Like `Delete`, but keeps what a workflow still needs. From feature level 9 on.
    Prune,
    /// Like `Prune` while a step of the workflow is unfinished, and then like `Delete`. From feature level 10 on.
    Purge,
    /// Like `Run`, but skips a task that has expired. From feature level 11 on.
    RunUnexpired,
}

impl Action {
    /// The action whose tasks this one must look at. Deleting one task may end the need for another.
    pub fn candidates(self) -> Action {
        match self {
            Action::Prune | Action::Purge => Action::Delete,
            Action::RunUnexpired => Action::Run,
            other => other,
        }
    }

    pub fn spares(self, state: &State, row: &TaskRow) -> bool {
        match self {
            Action::Prune => state.is_spared(row),
            Action::Purge => state.is_in_use(row),
            Action::RunUnexpired => state.is_expired(row),
            Action::Run | Action::Cancel | Action::Delete => false,
        }
    }

    pub fn changes(self, state: &State, row: &TaskRow) -> bool {
        !matches!(
            plan(state, row, self),
            Err(_) | Ok(ActionPlan::Unchanged(_))
        )
    }
}

/// What one command has learned from scans of children, so that it scans them only once. An action on one task cannot
/// change these for another.
#[derive(Default)]
pub(super) struct Scans {
    /// The parents whose dead letters have been cancelled.
    cancelled: BTreeSet<Seq>,
    /// The results that a retry of each task would retain.
    pub result_bytes: BTreeMap<Seq, u64>,
}

enum ActionPlan {
    /// The task is already in the requested state, so this may be a retry.
    Unchanged(Settled),
    /// Makes a task available. `reset` also clears its attempts.
    Run {
        seq: Seq,
        reset: bool,
    },
    Cancel(Seq),
    Delete(Seq, TaskState),
}

impl ActionPlan {
    fn check_space(
        &self,
        state: &State,
        namespace: &Name,
        scans: &mut Scans,
    ) -> Result<(), Rejection> {
        let ActionPlan::Run { seq, reset: true } = *self else {
            return Ok(());
        };
        let row = state.tables.tasks.get(seq);
        let demand = row.map(|row| state.demand_of_redrive(row, scans));
        let demand = demand.unwrap_or_default() + state.demand_of_live_workflow(seq);
        state.check_space(namespace, demand, Tier::Worker)
    }

    fn act(self, state: &mut State) -> Settled {
        let now = state.now();
        let revision = state.revision();
        let task_state = match self {
            ActionPlan::Unchanged(settled) => return settled,
            ActionPlan::Run { seq, reset } => {
                let children = state.child_counts(seq).children;
                // A cancelled parent waits for its children again. A pending parent is forced to run.
                let (phase, task_state) = match reset && children > 0 {
                    true => (Phase::Pending, TaskState::Pending),
                    false => (now.available(), TaskState::Available),
                };
                if reset {
                    state.clear_past_expiration(seq);
                }
                state.update(seq, |row| {
                    let mut history = row.history().clone();
                    history.phase = phase;
                    // Otherwise a later cancel would look like a stop.
                    history
                        .error
                        .take_if(|_| row.is_stopped() && now.level.has(Feature::WorkflowActions));
                    if reset {
                        history.failures = 0;
                        (history.lease_expirations, history.excused_expirations) = (0, 0);
                        history.end_lease(revision);
                    }
                    row.set_history(history);
                });
                if reset {
                    state.recount_child(seq);
                }
                task_state
            }
            ActionPlan::Cancel(seq) => {
                let cancelled = Phase::Cancelled {
                    finished_ms: now.wall_time_ms,
                    has_payload: true,
                };
                state.update(seq, |row| {
                    if row.is_stopped() {
                        // Without this error, the step does not resume.
                        row.history_mut().error = None;
                    }
                    row.enter(cancelled);
                });
                TaskState::Cancelled
            }
            ActionPlan::Delete(seq, task_state) => {
                state.delete(seq);
                task_state
            }
        };
        Settled {
            state: task_state,
            revision,
        }
    }
}

impl State {
    pub(crate) fn act(&mut self, by: Option<&Caller>, act: TaskAction) -> Outcome {
        match &act.target {
            Target::Ids(ids) => self.act_on_ids(by, &act, ids),
            Target::Filter(filter) => self.act_on_all(&act, filter, None),
            Target::Found(filter, found) => self.act_on_all(&act, filter, Some(found)),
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
        let (namespace, action) = (&act.namespace, act.action);
        self.check_task(by, Permission::Manage, namespace, id)?;
        let row = self
            .task(namespace, id)
            .ok_or_else(|| Rejection::TaskNotFound { id: id.clone() })?;
        let mut steps = self.workflow(row.seq)?;
        self.check_steps(by, Permission::Manage, &steps)?;
        self.check_steps_unchanged(act, &steps)?;
        let is_finished = |state: &State, seq: Seq| {
            state
                .tables
                .tasks
                .get(seq)
                .is_some_and(|row| row.finished_ms().is_some())
        };
        if action.candidates() != Action::Run {
            let takes_plain = self.feature_level().has(Feature::WorkflowActions);
            // Parents go first, so that none is released by the end of its children.
            let changed = steps.iter().filter(|seq| {
                self.act_if_possible(**seq, action)
                    || action == Action::Cancel && self.cancel_dead_letter(**seq, takes_plain)
            });
            return Ok(changed.count() as u64);
        }
        steps.retain(|seq| is_finished(self, *seq));
        let rows = steps
            .iter()
            .filter_map(|seq| self.tables.tasks.get(*seq))
            .filter(|row| row.may_run());
        let is_redrive = rows.clone().next().is_some();
        let of_workflow = is_redrive.then(|| self.demand_of_live_workflow(steps[0]));
        let demand = rows.fold(of_workflow.unwrap_or_default(), |sum, row| {
            sum + self.demand_of_redrive(row, &mut Scans::default())
        });
        self.check_space(namespace, demand, Tier::Worker)?;
        // Children go first, so that their parents wait for them. That also resumes the steps that had stopped.
        for seq in steps.iter().rev() {
            if is_finished(self, *seq) {
                self.act_if_possible(*seq, action);
            }
        }
        Ok(steps.iter().filter(|seq| !is_finished(self, **seq)).count() as u64)
    }

    /// A retry takes only dead-lettered and cancelled steps, so the others may go on meanwhile.
    fn check_steps_unchanged(&self, act: &TaskAction, steps: &[Seq]) -> Result<(), Rejection> {
        let is_affected = |row: &TaskRow| {
            act.action.candidates() != Action::Run
                || matches!(row.state(), TaskState::Discarded | TaskState::Cancelled)
        };
        let guarded = steps.iter().filter(|_| act.seen.is_some());
        let mut rows = guarded.filter_map(|seq| self.tables.tasks.get(*seq));
        match rows.find(|row| is_affected(row) && row.has_changed_since(act.seen)) {
            Some(row) => Err(Rejection::TaskChanged { id: row.id.clone() }),
            None => Ok(()),
        }
    }

    /// Cancels a dead-lettered step, or the dead letters that have stopped it, as far as the caller may manage them.
    fn cancel_dead_letters(
        &mut self,
        by: Option<&Caller>,
        namespace: &Name,
        id: &TaskId,
        scans: &mut Scans,
    ) {
        let steps = match self.task(namespace, id) {
            Some(row) if row.is_stopped() => {
                self.dead_letters_before(row.seq, &mut scans.cancelled)
            }
            row => Vec::from_iter(row.map(|row| row.seq)),
        };
        for seq in steps {
            if self.check_steps(by, Permission::Manage, &[seq]).is_ok() {
                self.cancel_dead_letter(seq, false);
            }
        }
    }

    /// Takes a step out of its queue's dead letters, so that a redrive skips it. Returns whether it was among them.
    /// With `takes_plain`, the task need not be a step.
    fn cancel_dead_letter(&mut self, seq: Seq, takes_plain: bool) -> bool {
        let row = self.tables.tasks.get(seq);
        let is_dead_step = self.feature_level().has(Feature::FinalCancels)
            && row.is_some_and(|row| row.state() == TaskState::Discarded && row.may_run())
            && (takes_plain || self.is_step(seq));
        if is_dead_step {
            ActionPlan::Cancel(seq).act(self);
        }
        is_dead_step
    }

    /// Returns whether the task changed.
    fn act_if_possible(&mut self, seq: Seq, action: Action) -> bool {
        match self
            .tables
            .tasks
            .get(seq)
            .map(|row| plan(self, row, action))
        {
            None | Some(Err(_) | Ok(ActionPlan::Unchanged(_))) => false,
            Some(Ok(plan)) => {
                plan.act(self);
                true
            }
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
        let plan = plan(self, row, action)?;
        plan.check_space(self, namespace, scans)?;
        Ok(plan.act(self))
    }

    fn act_on_all(
        &mut self,
        act: &TaskAction,
        filter: &TaskFilter,
        among: Option<&[u64]>,
    ) -> Outcome {
        let (namespace, action) = (&act.namespace, act.action);
        let (plans, next_after_seq) = self.plan_all(act, filter, among);
        let mut progress = BulkProgress {
            next_after_seq,
            ..BulkProgress::default()
        };
        for (seq, plan) in plans {
            let row = self.tables.tasks.get(seq);
            if row.is_some_and(|row| action.spares(self, row)) {
                progress.spared += 1;
                continue;
            }
            let is_needed = matches!(plan, ActionPlan::Delete(..))
                && self.feature_level().has(Feature::WorkflowStatus)
                && row.is_some_and(|row| self.is_spared(row));
            match plan.check_space(self, namespace, &mut Scans::default()) {
                Ok(()) if progress.tasks == 0 || self.may_move_steps() => _ = plan.act(self),
                Err(rejection) if progress.tasks == 0 => return Outcome::ActRejected(rejection),
                // The caller resumes at this task, and gets any rejection then.
                _ => {
                    progress.next_after_seq = seq.0 - 1;
                    break;
                }
            }
            progress.tasks += 1;
            progress.needed += u64::from(is_needed);
        }
        progress.into()
    }

    /// Scans a queue in creation order, skipping tasks that are already in the requested state.
    fn plan_all(
        &self,
        act: &TaskAction,
        filter: &TaskFilter,
        among: Option<&[u64]>,
    ) -> (Vec<(Seq, ActionPlan)>, u64) {
        let (mut plans, action) = (Vec::new(), act.action.candidates());
        let Some(queue) = self.queue_id(&act.namespace, &filter.queue) else {
            return (plans, 0);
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
            if plans.len() == self.limits.tick_items_max || scanned == LIST_SCAN_ROWS_MAX {
                return (plans, last);
            }
            let row = self.tables.tasks.get(seq);
            let row = row.filter(|row| !row.has_changed_since(act.seen));
            let wanted = row.filter(|row| row.queue == queue && filter.matches(row, self));
            match wanted.map(|row| plan(self, row, action)) {
                None | Some(Err(_) | Ok(ActionPlan::Unchanged(_))) => {}
                Some(Ok(plan)) => plans.push((seq, plan)),
            }
            last = seq.0;
        }
        (plans, 0)
    }
}

fn plan(state: &State, row: &TaskRow, action: Action) -> Result<ActionPlan, Rejection> {
    use TaskState::*;
    let (seq, task_state, level) = (row.seq, row.state(), state.feature_level());
    let id = || row.id.clone();
    let unchanged = ActionPlan::Unchanged(Settled {
        state: task_state,
        revision: row.revision,
    });
    match (action, task_state) {
        _ if action.spares(state, row) => Ok(unchanged),
        (Action::RunUnexpired, _) => plan(state, row, Action::Run),
        (Action::Run, Discarded | Cancelled | Pending) if state.is_held_by_children(row) => {
            Err(Rejection::NeedsSuccess { id: id() })
        }
        (Action::Run, Discarded | Cancelled) => match row.payload() {
            Some(_) => Ok(ActionPlan::Run { seq, reset: true }),
            None => Err(Rejection::PayloadGone { id: id() }),
        },
        (Action::Run, Scheduled | Retryable | Pending) => Ok(ActionPlan::Run { seq, reset: false }),
        (Action::Run, Available | Running) => Ok(unchanged),
        (Action::Cancel, Scheduled | Available | Running | Retryable | Pending) => {
            Ok(ActionPlan::Cancel(seq))
        }
        (Action::Cancel, Cancelled)
            if row.is_stopped() && row.may_run() && level.has(Feature::FinalCancels) =>
        {
            Ok(ActionPlan::Cancel(seq))
        }
        (Action::Cancel, Discarded)
            if row.may_run()
                && (level.has(Feature::CancelDeadLetters)
                    || level.has(Feature::WorkflowActions) && state.is_step(seq)) =>
        {
            Ok(ActionPlan::Cancel(seq))
        }
        (Action::Cancel, Discarded | Cancelled) => Ok(unchanged),
        (Action::Run | Action::Cancel, Completed) => Err(Rejection::WrongState {
            id: id(),
            state: task_state,
        }),
        (Action::Delete | Action::Prune | Action::Purge, _) => {
            Ok(ActionPlan::Delete(seq, task_state))
        }
    }
}
