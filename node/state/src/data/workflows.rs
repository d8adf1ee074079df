//! Keeps the steps of a workflow in their turns, and closes it. `model/task/step.rs` describes the model.
//!
//! A change only notes the steps that it may concern. `advance_workflows` then gives each its turn, children first, so
//! a command never moves a workflow on and back again.

use std::mem::discriminant;

use super::allowance::{Demand, Tier};
use super::state::State;
use crate::index::{ChildStep, DeadLetter};
use crate::model::{
    Cancel, Ending, Feature, Link, Phase, Progress, Seq, Stage, Step, StepOptions, TaskRow,
    WallTime, When, turn,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Running,
    /// At rest, with a dead letter that can be retried.
    Stuck,
    Ended(Ending),
}

impl State {
    /// Makes a step of a task that was just created, and of its parent.
    pub(crate) fn add_step(
        &mut self,
        seq: Seq,
        parent: Option<Seq>,
        waits_with: Option<Seq>,
        options: &StepOptions,
    ) {
        let parent = parent
            .and_then(|parent| self.row(parent))
            .map(|row| (row.join(), row.step().map(|it| it.workflow)));
        if let Some((parent, None)) = parent {
            self.set_step(parent, Step::last(parent));
        }
        let workflow = parent.map_or(seq, |(parent, workflow)| workflow.unwrap_or(parent));
        let parent = parent.map(|(parent, _)| parent);
        let is_cancelled =
            parent.is_some_and(|it| self.index.workflows.counts(it).cancelled_readers > 0);
        let step = Step {
            parent,
            waits_with: waits_with
                .filter(|named| Some(*named) != parent && self.can_share_join(*named, workflow)),
            when: options.when,
            is_held: options.is_held,
            cancel: if is_cancelled {
                Cancel::Requested
            } else {
                Cancel::No
            },
            ..Step::last(workflow)
        };
        self.set_step(seq, step);
        if let Some(parent) = parent.filter(|it| self.index.workflows.counts(*it).unended == 1) {
            self.due_steps.extend(self.index.workflows.readers(parent));
        }
    }

    fn set_step(&mut self, seq: Seq, step: Step) {
        self.amend_extras(seq, |extras| extras.link = Some(Box::new(Link::Step(step))));
        self.due_steps.insert(seq);
    }

    /// The server has checked this. Apply does too, because a cycle would never end.
    fn can_share_join(&self, owner: Seq, workflow: Seq) -> bool {
        let is_new_branch = |row: &TaskRow| {
            row.revision == self.revision()
                && row
                    .step()
                    .is_some_and(|it| it.workflow == workflow && it.waits_with.is_none())
        };
        self.row(owner).is_some_and(is_new_branch) && !self.has_children(owner)
    }

    pub(crate) fn has_children(&self, owner: Seq) -> bool {
        self.index
            .workflows
            .children
            .after(owner, Seq::MIN)
            .next()
            .is_some()
    }

    /// Notes the steps that a change of this task concerns.
    pub(super) fn follow_step(&mut self, seq: Seq, before: Progress) {
        let Some((now, parent)) = self
            .row(seq)
            .and_then(|row| Some((row.progress(), row.step()?.parent)))
        else {
            return;
        };
        if discriminant(&now) == discriminant(&before) {
            return;
        }
        let Some(parent) = parent else {
            self.due_steps.insert(seq);
            return;
        };
        let counts = self.index.workflows.counts(parent);
        let moves_join = match (before, now) {
            (_, Progress::Unended) => counts.unended == 1,
            (Progress::Unended, _) => counts.unended == 0,
            _ => counts.unended == 0 && counts.failed == 0,
        };
        if moves_join {
            self.due_steps.extend(self.index.workflows.readers(parent));
        }
    }

    /// Runs after each command and each timer.
    #[inline]
    pub(crate) fn advance_workflows(&mut self) {
        while let Some(seq) = self.due_steps.pop_last() {
            self.take_turn(seq);
        }
    }

    pub(crate) fn take_turn(&mut self, seq: Seq) {
        let Some((row, step)) = self.row(seq).and_then(|row| Some((row, row.step()?))) else {
            return;
        };
        let is_last = step.parent.is_none() && step.stage == Stage::Open;
        if is_last && !self.has_children(seq) {
            // It has the options of a step, but nothing to wait for.
            self.amend_extras(seq, |extras| extras.link = None);
        } else if let Some(phase) = turn(row, self.progress_of_children(row), self.now()) {
            self.steps_moved += 1;
            self.update(seq, |row| row.enter(phase));
        } else if is_last && self.closes_at_once(row) {
            match self.may_move_steps() {
                true => self.close_workflow(seq),
                false => self.set_stage(seq, Stage::Closing),
            }
        }
    }

    pub(crate) fn progress_of_children(&self, row: &TaskRow) -> Progress {
        let (owner, workflows) = (row.join(), &self.index.workflows);
        let counts = workflows.counts(owner);
        if counts.unended > 0 {
            return Progress::Unended;
        }
        let classes = [ChildStep::Failed, ChildStep::FailedForGood]
            .into_iter()
            .filter(|_| counts.failed > 0);
        let failed = classes
            .flat_map(|class| workflows.children.of_class(owner, class))
            .next();
        failed
            .and_then(|seq| self.row(seq))
            .map_or(Progress::Succeeded, TaskRow::progress)
    }

    /// Makes all that has failed before a step final. The step has just been claimed.
    pub(crate) fn make_earlier_steps_final(&mut self, seq: Seq) {
        let Some((row, step)) = self.row(seq).and_then(|row| Some((row, row.step()?))) else {
            return;
        };
        let (Progress::Failed(failed), mut joins) =
            (self.progress_of_children(row), vec![row.join()])
        else {
            return;
        };
        if step.when == When::Cleanup {
            self.amend(seq, |row| {
                row.step_mut().map(|step| step.passes_on = Some(failed))
            });
        }
        while let Some(owner) = joins.pop() {
            for child in Vec::from_iter(
                self.index
                    .workflows
                    .children
                    .of_class(owner, ChildStep::Failed),
            ) {
                self.set_stage(child, Stage::Final);
                joins.extend(self.row(child).map(TaskRow::join));
            }
        }
    }

    /// Ends the void attempt of a step that is stopping.
    pub(crate) fn let_go(&mut self, seq: Seq) {
        let revision = self.revision();
        self.update(seq, |row| {
            let history = row.history_mut();
            history.end_lease(revision);
            history.phase = Phase::Pending;
        });
        self.take_turn(seq);
    }

    fn set_stage(&mut self, seq: Seq, stage: Stage) {
        self.steps_moved += 1;
        self.amend(seq, |row| row.step_mut().map(|step| step.stage = stage));
    }

    /// Whether the entry may begin to move another workflow. One that has begun is always finished.
    pub(crate) fn may_move_steps(&self) -> bool {
        self.steps_moved < self.limits.tick_items_max
            || !self.feature_level().has(Feature::StepBudget)
    }

    pub(crate) fn workflow_status(&self, step: &Step) -> Status {
        if let Stage::Closed(ending) = step.stage {
            return Status::Ended(ending);
        }
        match self.row(step.workflow) {
            Some(last) if last.finished_ms().is_none() => Status::Running,
            _ if self
                .index
                .workflows
                .steps
                .has(step.workflow, DeadLetter::Retriable) =>
            {
                Status::Stuck
            }
            _ => Status::Ended(self.ending(step.workflow)),
        }
    }

    /// Whether the task is a step of a running or stuck workflow.
    pub fn is_live_step(&self, row: &TaskRow) -> bool {
        row.step()
            .is_some_and(|step| !matches!(self.workflow_status(step), Status::Ended(_)))
    }

    fn ending(&self, workflow: Seq) -> Ending {
        let has = |class| self.index.workflows.steps.has(workflow, class);
        if has(DeadLetter::FinalCleanup) {
            Ending::Failed
        } else if self.row(workflow).map(TaskRow::progress) == Some(Progress::Succeeded) {
            Ending::Completed
        } else if has(DeadLetter::Retriable) || has(DeadLetter::Final) {
            Ending::Failed
        } else {
            Ending::Cancelled
        }
    }

    /// A last step's result is accepted without space, so a full namespace cannot keep it. All steps are final anyway.
    fn closes_at_once(&self, last: &TaskRow) -> bool {
        let is_full = || {
            let names = self.queue_names(last.queue);
            names.is_some_and(|(it, _)| {
                self.check_space(&it, Demand::of_change(0, 1), Tier::Worker)
                    .is_err()
            })
        };
        matches!(last.history().phase, Phase::Completed(_))
            && (self.ending(last.seq) == Ending::Completed || is_full())
    }

    /// In the order of their creation.
    pub(crate) fn steps_of(&self, workflow: Seq) -> Vec<Seq> {
        self.index
            .workflows
            .steps
            .after(workflow, Seq::MIN)
            .collect()
    }

    /// Makes all steps final, and subject to retention. The workflow must be at rest.
    pub(crate) fn close_workflow(&mut self, workflow: Seq) {
        let closed = Stage::Closed(self.ending(workflow));
        for seq in self.steps_of(workflow) {
            self.set_stage(seq, closed);
        }
    }

    pub(crate) fn close_due_workflows(&mut self) {
        while self.may_move_steps()
            && let Some((at, workflow)) = self.next_closing()
            && at <= self.now().wall_time_ms
        {
            self.close_workflow(workflow);
        }
    }

    pub(crate) fn next_closing(&self) -> Option<(WallTime, Seq)> {
        let workflows = &self.index.workflows;
        let at_rest = workflows.at_rest.first();
        let at_rest =
            at_rest.map(|(since, seq)| (since.after(self.limits.discarded_age_ms_max), *seq));
        workflows
            .closing
            .after(0)
            .next()
            .map(|seq| (WallTime(0), seq))
            .or(at_rest)
    }

    /// Deletes a task and, if it is a step, all other steps.
    pub(crate) fn delete_with_workflow(&mut self, seq: Seq) {
        match self.row(seq).and_then(TaskRow::step) {
            Some(step) => self
                .steps_of(step.workflow)
                .into_iter()
                .for_each(|it| self.delete(it)),
            None => self.delete(seq),
        }
    }
}
