//! Moves a parent along as its children change. A workflow is a tree of parent links, whose root runs last.
//!
//! ```text
//! pending ──children finished──▶ available
//!   │  ▲
//!   │  └──a failed child is retried──┐
//!   └──a child did not complete──▶ stopped: cancelled, which its own parent counts as a failure
//! ```
//!
//! Only a task with `needs_success` stops.

use std::iter;

use super::state::State;
use crate::model::{LimitKind, ParentRow, Phase, Rejection, Seq, TaskRow, TaskState, failure};
use limits::WORKFLOW_STEPS_MAX;

impl TaskRow {
    pub(crate) fn is_stopped(&self) -> bool {
        let error = self.history().error.as_deref();
        self.state() == TaskState::Cancelled
            && error.is_some_and(|it| it.starts_with(failure::STOPPED))
    }
}

impl State {
    pub(crate) fn needs_success(&self, seq: Seq) -> bool {
        self.details(seq)
            .is_some_and(|row| row.details.needs_success)
    }

    pub(crate) fn children_of(&self, parent: Seq) -> impl Iterator<Item = &TaskRow> {
        let children = self.index.children_after(parent, Seq::MIN);
        children.filter_map(|seq| self.tables.tasks.get(seq).map(|row| &**row))
    }

    /// Whether an action must not run the task, because that would skip a step that it needs.
    pub(crate) fn is_held_by_children(&self, row: &TaskRow) -> bool {
        let has_failed_child = self
            .tables
            .parents
            .get(&row.seq)
            .is_some_and(|it| it.failed > 0);
        (has_failed_child || row.state() == TaskState::Pending) && self.needs_success(row.seq)
    }

    pub(crate) fn last_step(&self, seq: Seq) -> Seq {
        let parent = |seq: &Seq| {
            let parent = self.tables.links.get(seq)?.parent?;
            self.tables.tasks.get(parent).map(|_| parent)
        };
        iter::successors(Some(seq), parent).last().unwrap_or(seq)
    }

    /// All steps of a task's workflow in creation order, so each comes before its children.
    pub(crate) fn workflow(&self, seq: Seq) -> Result<Vec<Seq>, Rejection> {
        let (mut steps, mut next) = (vec![self.last_step(seq)], 0);
        while let Some(&parent) = steps.get(next) {
            let children = self.index.children_after(parent, Seq::MIN);
            steps.extend(children.take(WORKFLOW_STEPS_MAX));
            if steps.len() > WORKFLOW_STEPS_MAX {
                let (limit, max) = (LimitKind::WorkflowSteps, WORKFLOW_STEPS_MAX as u64);
                return Err(Rejection::AtLimit { limit, max });
            }
            next += 1;
        }
        steps.sort_unstable();
        Ok(steps)
    }

    /// Each step that stops or resumes calls this again for its parent. Those calls are queued, because a long chain
    /// would overflow the stack.
    pub(super) fn follow_children(&mut self, parent: Seq) {
        self.cascade.push_back(parent);
        if self.cascade.len() > 1 {
            return;
        }
        while let Some(&seq) = self.cascade.front() {
            if let Some(counts) = self.tables.parents.get(&seq).map(|row| **row) {
                self.resume(counts);
                self.stop_or_release(counts);
            }
            self.cascade.pop_front();
        }
    }

    fn resume(
        &mut self,
        ParentRow {
            seq,
            children,
            failed,
        }: ParentRow,
    ) {
        let row = self.tables.tasks.get(seq);
        if (children > 0 || failed == 0)
            && row.is_some_and(|row| row.is_stopped() && row.payload().is_some())
        {
            self.update(seq, |row| {
                let history = row.history_mut();
                (history.phase, history.error) = (Phase::Pending, None);
            });
            self.recount_child(seq);
        }
    }

    fn stop_or_release(
        &mut self,
        ParentRow {
            seq,
            children,
            failed,
        }: ParentRow,
    ) {
        let row = self.tables.tasks.get(seq);
        if children > 0 || row.is_none_or(|row| row.state() != TaskState::Pending) {
            return;
        }
        let now = self.now();
        if failed > 0 && self.needs_success(seq) {
            let error = self.reason_to_stop(seq);
            let error_before = self.update(seq, |row| {
                let history = row.history_mut();
                history.phase = Phase::Cancelled {
                    finished_ms: now.wall_time_ms,
                    has_payload: true,
                };
                history.error.replace(error)
            });
            self.record_outcome(seq, error_before.flatten(), None);
            return;
        }
        self.update(seq, |row| {
            row.enter(match row.not_before_ms > now.wall_time_ms {
                true => Phase::Scheduled,
                false => now.available(),
            });
        });
    }

    /// Names the step that failed first in the chain, which is the one to retry.
    fn reason_to_stop(&self, seq: Seq) -> Box<str> {
        match self
            .children_of(seq)
            .find(|row| row.state() != TaskState::Completed)
        {
            Some(child) if child.is_stopped() => child.history().error.clone().unwrap_or_default(),
            Some(child) => format!("{}{}", failure::STOPPED, child.id).into(),
            None => failure::STOPPED.into(),
        }
    }
}
