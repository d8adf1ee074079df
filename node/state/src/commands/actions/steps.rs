//! What an action does to a workflow step. A cancel and a retry take the step and everything before it.
//!
//! Each action first lists the steps that it takes, which may reject it, and then changes only their flags.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Scans, TaskAction};
use crate::data::{Demand, State, Status, Tier};
use crate::index::ChildStep;
use crate::model::{
    Caller, Cancel, Ending, Permission, Phase, Rejection, Seq, Stage, Step, TaskRow, TaskState,
    When,
};

/// How the request has named a step, with the state that it had then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    ById(TaskState),
    ByFilter(TaskState),
    /// It is the last step of the workflow that was named.
    AsWorkflow,
}

/// Whether the action has something to do to the step itself.
pub(super) fn concerns(action: Action, row: &TaskRow) -> bool {
    use TaskState::*;
    match action.kind() {
        Action::Cancel => can_be_cancelled(row),
        Action::Run => matches!(row.state(), Scheduled | Retryable) || has_stopped(row),
        _ => true,
    }
}

fn can_be_cancelled(row: &TaskRow) -> bool {
    row.step()
        .is_some_and(|step| step.stage == Stage::Open && step.cancel == Cancel::No)
        && row.state() != TaskState::Completed
        && !row.is_started_cleanup()
}

/// Whether the step has failed, or is about to.
pub(super) fn has_stopped(row: &TaskRow) -> bool {
    matches!(row.state(), TaskState::Discarded | TaskState::Cancelled)
        || row.step().and_then(Step::cancel_cause).is_some()
}

/// Why no retry can take the step, whatever becomes of the others.
fn check_retriable(row: &TaskRow, step: &Step) -> Result<(), Rejection> {
    let id = || row.id.clone();
    if step.stage != Stage::Open || row.state() == TaskState::Completed {
        Err(Rejection::StepFinal { id: id() })
    } else if step.cancel == Cancel::Replaced || row.finished_ms().is_some() && !row.may_run() {
        Err(Rejection::PayloadGone { id: id() })
    } else {
        Ok(())
    }
}

impl State {
    pub(super) fn spares_step(&self, action: Action, row: &TaskRow) -> bool {
        match action {
            Action::Delete | Action::Prune | Action::Purge => self.is_live_step(row),
            Action::Run | Action::RunUnexpired => {
                concerns(action, row) && self.check_retriable_alone(row).is_err()
            }
            Action::Cancel | Action::ForceDelete => false,
        }
    }

    /// Returns the number of steps that changed.
    pub(super) fn act_on_step(
        &mut self,
        by: Option<&Caller>,
        act: &TaskAction,
        seq: Seq,
        named: Named,
        scans: &mut Scans,
    ) -> Result<u64, Rejection> {
        // An earlier match may have been deleted with its whole workflow.
        let Some((row, step)) = self.row(seq).and_then(|row| Some((row, *row.step()?))) else {
            return Ok(0);
        };
        if let Some(rejection) = scans.rejected.get(&step.workflow) {
            return Err(rejection.clone());
        }
        let (id, kind) = (|| row.id.clone(), act.action.kind());
        let is_whole = act.action == Action::ForceDelete
            || named == Named::AsWorkflow
            || matches!(named, Named::ById(_)) && step.parent.is_none();
        let taken = match (kind, row.state()) {
            (Action::Delete, _) if act.action.spares(self, row) => {
                return Err(Rejection::WorkflowLive { id: id() });
            }
            (Action::Delete, _) if is_whole => self.steps_of(step.workflow),
            (Action::Delete, _) => vec![seq],
            (Action::Run, TaskState::Completed) if self.has_failed_for_good(row, &step) => {
                return Err(Rejection::StepFinal { id: id() });
            }
            (_, TaskState::Completed) if named == Named::AsWorkflow => return Ok(0),
            (_, state @ TaskState::Completed) => {
                return Err(Rejection::WrongState { id: id(), state });
            }
            (Action::Cancel, _) => self.steps_to_cancel(seq),
            _ => self.steps_to_retry(row, &mut scans.joins)?,
        };
        let checked = self
            .check_steps(by, Permission::Manage, &taken)
            .and_then(|()| match kind {
                Action::Run => {
                    self.check_space(&act.namespace, self.demand_of_retry(&taken), Tier::Worker)
                }
                _ => Ok(()),
            });
        self.steps_moved += taken.len();
        checked.inspect_err(|it| _ = scans.rejected.insert(step.workflow, it.clone()))?;
        let changed = match kind {
            Action::Cancel => self.cancel_steps(&taken, Cancel::Requested),
            Action::Run => self.retry_steps(&taken),
            _ => {
                if step.is_kept() && !is_whole {
                    self.close_workflow(step.workflow);
                }
                taken.iter().for_each(|seq| self.delete(*seq));
                taken.len() as u64
            }
        };
        self.advance_workflows();
        if let (Action::Run, Named::ById(state) | Named::ByFilter(state)) = (kind, named) {
            self.end_delay(seq, state);
        }
        Ok(changed)
    }

    /// Whether a completed step stands for a failure that a retry might be expected to undo.
    fn has_failed_for_good(&self, row: &TaskRow, step: &Step) -> bool {
        step.passes_on.is_some()
            || row.seq == step.workflow
                && self.workflow_status(step) != Status::Ended(Ending::Completed)
    }

    /// A cancel that no retry undoes.
    pub(crate) fn replace_step(&mut self, seq: Seq) {
        self.cancel_steps(&self.steps_to_cancel(seq), Cancel::Requested);
        self.cancel_steps(&[seq], Cancel::Replaced);
    }

    fn steps_to_cancel(&self, seq: Seq) -> Vec<Seq> {
        let (mut taken, mut next, mut joins) = (Vec::new(), vec![seq], BTreeSet::new());
        let workflows = &self.index.workflows;
        while let Some(seq) = next.pop() {
            let Some(row) = self.row(seq).filter(|row| can_be_cancelled(row)) else {
                continue;
            };
            taken.push(seq);
            if workflows.counts(row.join()).cancelled_readers == 0 && joins.insert(row.join()) {
                next.extend(workflows.open_children(row.join()));
            }
        }
        taken
    }

    /// Returns how many of them it does not spare.
    fn cancel_steps(&mut self, steps: &[Seq], cancel: Cancel) -> u64 {
        self.due_steps.extend(steps);
        let flag = |row: &mut TaskRow| {
            let step = row.step_mut()?;
            step.cancel = cancel;
            step.cancel_cause()
        };
        steps
            .iter()
            .filter_map(|seq| self.update(*seq, flag)?)
            .count() as u64
    }

    fn check_retriable_alone(&self, row: &TaskRow) -> Result<(), Rejection> {
        self.check_retriable_after(row, &BTreeMap::new())
    }

    /// `undone` counts the cancelled readers of each join that the same retry takes.
    fn check_retriable_after(
        &self,
        row: &TaskRow,
        undone: &BTreeMap<Seq, u32>,
    ) -> Result<(), Rejection> {
        let Some(step) = row.step() else {
            return Ok(());
        };
        check_retriable(row, step)?;
        match step
            .parent
            .is_some_and(|it| self.stays_cancelled(it, undone))
            && !row.is_started_cleanup()
        {
            true => Err(Rejection::CancelledLater { id: row.id.clone() }),
            false => Ok(()),
        }
    }

    fn stays_cancelled(&self, join: Seq, undone: &BTreeMap<Seq, u32>) -> bool {
        self.index.workflows.counts(join).cancelled_readers
            > undone.get(&join).copied().unwrap_or(0)
    }

    /// Skips the children of the joins in `visited`, and adds to those. Fails if no step would run again.
    fn steps_to_retry(
        &self,
        named: &TaskRow,
        visited: &mut BTreeSet<Seq>,
    ) -> Result<Vec<Seq>, Rejection> {
        // A retry of a whole workflow reaches each dead letter, even before a step that can never run.
        let is_whole = named.step().is_some_and(|step| step.parent.is_none());
        if !is_whole {
            self.check_retriable_alone(named)?;
        }
        let workflows = &self.index.workflows;
        let (mut taken, mut next, mut undone) =
            (Vec::new(), BTreeSet::from([named.seq]), BTreeMap::new());
        let (mut runs_again, mut obstacle) = (false, None);
        // In this order, all readers of a join come before its children.
        while let Some(seq) = next.pop_first() {
            let Some((row, step)) = self.row(seq).and_then(|row| Some((row, row.step()?))) else {
                continue;
            };
            let join = row.join();
            match self.check_retriable_after(row, &undone) {
                Ok(()) => {
                    taken.push(seq);
                    *undone.entry(join).or_default() += u32::from(step.cancel != Cancel::No);
                    runs_again |= row.state() != TaskState::Cancelled
                        || step.when != When::Success
                        || workflows.counts(join).failed == 0;
                }
                Err(rejection) => _ = obstacle.get_or_insert(rejection),
            }
            let first_of = |class| self.row(workflows.children.of_class(join, class).next()?);
            if !is_whole && self.stays_cancelled(join, &undone) {
                let child = first_of(ChildStep::Failed).or_else(|| first_of(ChildStep::Unended));
                obstacle =
                    obstacle.or(child.map(|it| Rejection::CancelledLater { id: it.id.clone() }));
            } else if visited.insert(join) {
                next.extend(workflows.open_children(join));
                let child = first_of(ChildStep::FailedForGood);
                obstacle = obstacle.or(child.map(|it| Rejection::StepFinal { id: it.id.clone() }));
            }
        }
        match runs_again {
            true => Ok(taken),
            false => Err(obstacle.unwrap_or(Rejection::StepFinal {
                id: named.id.clone(),
            })),
        }
    }

    /// The steps are protected already, but their groups may be gone.
    fn demand_of_retry(&self, steps: &[Seq]) -> Demand {
        let rows = steps.iter().filter_map(|seq| self.row(*seq));
        let groups = BTreeSet::from_iter(rows.filter_map(|row| Some((row.queue, row.group()?))));
        let bytes = groups
            .into_iter()
            .map(|(queue, group)| self.new_group_bytes(Some(queue), group));
        Demand::of_change(0, bytes.sum())
    }

    /// Returns how many of them had stopped, and go on.
    fn retry_steps(&mut self, steps: &[Seq]) -> u64 {
        let revision = self.revision();
        let has_stopped = |state: &State, seq: Seq| state.row(seq).is_some_and(has_stopped);
        let stopped = Vec::from_iter(steps.iter().copied().filter(|seq| has_stopped(self, *seq)));
        for &seq in steps {
            self.clear_past_expiration(seq);
            let is_marked = |row: &TaskRow| {
                row.state() == TaskState::Discarded
                    || row.step().is_some_and(|it| it.cancel != Cancel::No)
            };
            if self.row(seq).is_some_and(is_marked) {
                self.due_steps.insert(seq);
                self.update(seq, |row| undo_failure(row, revision));
            }
        }
        self.advance_workflows();
        stopped
            .into_iter()
            .filter(|seq| !has_stopped(self, *seq))
            .count() as u64
    }

    /// Makes a step available that was waiting for a time when the request named it, and still does.
    fn end_delay(&mut self, seq: Seq, named_in: TaskState) {
        let is_delayed = matches!(named_in, TaskState::Scheduled | TaskState::Retryable);
        if is_delayed && self.row(seq).is_some_and(|row| row.state() == named_in) {
            let available = self.now().available();
            self.update(seq, |row| {
                row.enter(available);
                row.step_mut().map(|step| step.is_held = false)
            });
        }
    }
}

fn undo_failure(row: &mut TaskRow, revision: u64) {
    if let Some(step) = row.step_mut() {
        step.cancel = Cancel::No;
    }
    if row.finished_ms().is_some() {
        let history = row.history_mut();
        history.reset_attempts(revision);
        if let Phase::Discarded { .. } = history.phase {
            history.phase = Phase::Pending;
        }
    }
}
