//! Moves a parent along as its children change. A workflow is a tree of parent links, whose root runs last.
//!
//! ```text
//! pending ──children finished──▶ available
//!   │  ▲
//!   │  └──a failed child is retried──┐
//!   └──a child did not complete──▶ stopped: cancelled, which its own parent counts as a failure
//! ```
//!
//! Only a task with `needs_success` stops for a child. Any pending branch stops if the first branch is deleted.

use std::collections::BTreeSet;
use std::iter;

use crate::data::State;
use crate::index::{Child, Liveness};
use crate::model::{
    CancelCause, Counted, Feature, LimitKind, Phase, Rejection, Seq, TaskRow, TaskState, failure,
};
use limits::{CLEANUP_CHAIN_STEPS_MAX, WORKFLOW_STEPS_MAX};

impl TaskRow {
    pub(crate) fn is_stopped(&self) -> bool {
        let error = self.history().error.as_deref();
        self.state() == TaskState::Cancelled
            && error.is_some_and(|it| it.starts_with(failure::STOPPED))
    }
}

impl State {
    pub(super) fn needs_success(&self, seq: Seq) -> bool {
        self.row(seq)
            .and_then(TaskRow::details)
            .is_some_and(|row| row.details.needs_success)
    }

    /// The tasks of one class that this one directly waits for.
    pub(super) fn children_of(&self, seq: Seq, class: Child) -> impl Iterator<Item = &TaskRow> {
        let owner = self.owner_of_children(seq);
        let children = self.index.legacy.children.of_class(owner, class);
        children.filter_map(|seq| self.tables.tasks.get(seq).map(|row| &**row))
    }

    /// Whether an action must not run the task, because that would skip a step that it needs.
    pub(crate) fn is_held_by_children(&self, row: &TaskRow) -> bool {
        let is_pending = row.state() == TaskState::Pending;
        match self.needs_success(row.seq) {
            true => is_pending || self.child_counts(row.seq).failed > 0,
            false => {
                is_pending
                    && self.is_cleanup(row.seq)
                    && self.feature_level().has(Feature::WorkflowActions)
            }
        }
    }

    /// The recorded last step of the task's workflow, unless that has been deleted.
    fn recorded_last_step(&self, seq: Seq) -> Option<Seq> {
        let last = self.workflow_of(seq);
        last.filter(|last| self.tables.tasks.get(*last).is_some())
    }

    pub(crate) fn is_last_step(&self, seq: Seq) -> bool {
        self.parent(seq).is_none() && self.recorded_last_step(seq).is_none_or(|last| last == seq)
    }

    pub(crate) fn last_step(&self, seq: Seq) -> Seq {
        let parent = |seq: &Seq| self.parent(*seq);
        let linked = || iter::successors(Some(seq), parent).last().unwrap_or(seq);
        self.recorded_last_step(seq).unwrap_or_else(linked)
    }

    /// Whether another step of the task's workflow is unfinished, or is a dead letter that a redrive would run.
    pub(crate) fn workflow_continues(&self, seq: Seq) -> bool {
        match self.workflow_of(seq) {
            Some(_) => self.has_other_step(seq, &Liveness::LIVE),
            None => self.is_legacy_step(seq) && self.child_counts(seq).unfinished > 0,
        }
    }

    /// All steps of a task's workflow in creation order, so each comes before its children.
    pub(crate) fn legacy_steps(&self, seq: Seq) -> Result<Vec<Seq>, Rejection> {
        let mut steps = self.steps_up_to(self.last_step(seq));
        if steps.len() > WORKFLOW_STEPS_MAX {
            let (limit, max) = (LimitKind::WorkflowSteps, WORKFLOW_STEPS_MAX as u64);
            return Err(Rejection::AtLimit { limit, max });
        }
        steps.sort_unstable();
        Ok(steps)
    }

    /// A last step and those before it. The list is incomplete if it is longer than `WORKFLOW_STEPS_MAX`.
    pub(crate) fn steps_up_to(&self, last: Seq) -> Vec<Seq> {
        if self.workflow_of(last) == Some(last) {
            let steps = self.index.legacy.steps.after(last, Seq::MIN);
            return steps.take(WORKFLOW_STEPS_MAX + 1).collect();
        }
        let (mut steps, mut next) = (vec![last], 0);
        while let Some(&parent) = steps
            .get(next)
            .filter(|_| steps.len() <= WORKFLOW_STEPS_MAX)
        {
            let children = self.index.legacy.children.after(parent, Seq::MIN);
            steps.extend(children.take(WORKFLOW_STEPS_MAX));
            next += 1;
        }
        steps
    }

    /// Each step that stops or resumes calls this again for its parent. Those calls are queued, because a long chain
    /// would overflow the stack.
    pub(super) fn follow_children(&mut self, parent: Seq) {
        self.cascade.push_back(parent);
        if self.cascade.len() > 1 {
            return;
        }
        while let Some(&seq) = self.cascade.front() {
            match self.child_counts(seq).overall() {
                _ if self.passed_on(seq) != Counted::No => self.pass_children_on(seq),
                Counted::Failed if self.needs_success(seq) => self.stop(seq),
                Counted::Unfinished => self.resume(seq),
                Counted::Failed | Counted::No => {
                    self.resume(seq);
                    self.release_parent(seq);
                }
            }
            self.cascade.pop_front();
        }
    }

    /// Prevents another attempt of a step that lost a result while it was running.
    pub(crate) fn stop_if_result_is_missing(&mut self, seq: Seq) {
        if self.needs_success(seq) {
            self.follow_children(seq);
        }
    }

    fn resume(&mut self, seq: Seq) {
        let row = self.tables.tasks.get(seq);
        if row.is_some_and(|row| row.is_stopped() && row.payload().is_some()) {
            self.steps_moved += 1;
            self.update(seq, |row| {
                let history = row.history_mut();
                (history.phase, history.error) = (Phase::Pending, None);
            });
            self.recount_child(seq);
        }
    }

    pub(super) fn stop(&mut self, seq: Seq) {
        use TaskState::*;
        match self.tables.tasks.get(seq).map(|row| row.state()) {
            Some(Pending) => {}
            Some(Scheduled | Available | Retryable)
                if self.feature_level().has(Feature::NeededResults) => {}
            _ => return,
        }
        self.steps_moved += 1;
        let (error, now) = (self.reason_to_stop(seq), self.now());
        let error_before = self.update(seq, |row| {
            let history = row.history_mut();
            history.phase = now.cancelled(CancelCause::User);
            history.error.replace(error.into())
        });
        self.record_outcome(seq, error_before.flatten(), None);
    }

    fn release_parent(&mut self, seq: Seq) {
        let (row, now) = (self.tables.tasks.get(seq), self.now());
        if row.is_some_and(|row| row.state() == TaskState::Pending) {
            self.update(seq, |row| row.enter(now.scheduled(row.not_before_ms)));
        }
    }

    /// Names the step that failed first in the chain, which is the one to retry.
    fn reason_to_stop(&self, seq: Seq) -> Box<str> {
        let first = |seq| self.children_of(seq, Child::Open).next();
        let steps_max = match self.feature_level().has(Feature::ShortStopReasons) {
            true => 1 + CLEANUP_CHAIN_STEPS_MAX,
            false => usize::MAX,
        };
        let mut earlier = iter::successors(first(seq), |row| first(row.seq)).take(steps_max);
        match earlier.find(|row| row.state() != TaskState::Completed) {
            Some(child) if child.is_stopped() => {
                child.history().error.as_deref().unwrap_or_default().into()
            }
            Some(child) => format!("{}{}", failure::STOPPED, child.id).into(),
            None => failure::STOPPED.into(),
        }
    }

    /// The dead letters that have stopped a step. Skips the children of the parents in `seen`, and adds to those.
    pub(super) fn dead_letters_before(&self, seq: Seq, seen: &mut BTreeSet<Seq>) -> Vec<Seq> {
        let (mut found, mut next) = (Vec::new(), vec![seq]);
        while let Some(step) = next.pop() {
            if seen.insert(self.owner_of_children(step)) {
                for child in self.children_of(step, Child::Open) {
                    found.extend((child.state() == TaskState::Discarded).then_some(child.seq));
                    next.push(child.seq);
                }
            }
        }
        found
    }
}
