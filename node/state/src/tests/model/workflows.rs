//! Workflows in the model: steps that stop and resume, and actions on all steps.

use super::outcome::Reason;
use super::{Model, Task};
use crate::commands::{Action, TaskFilter};
use crate::model::TaskState::{self, *};

impl Task {
    fn reads(&self, other: &Task) -> bool {
        other.parent == Some(self.waits_with.unwrap_or(self.seq))
    }

    fn is_passing(&self) -> bool {
        self.passes_on && self.state == Completed
    }
}

impl Model {
    fn by_seq(&self, seq: Option<u64>) -> Option<&Task> {
        self.tasks.iter().find(|it| Some(it.seq) == seq)
    }

    fn children_of(&self, task: &Task) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(|child| task.reads(child))
    }

    /// The number of unfinished ones.
    pub(super) fn children(&self, task: &Task) -> u64 {
        let is_unfinished =
            |it: &&Task| it.is_unfinished() || it.is_passing() && self.children(it) > 0;
        self.children_of(task).filter(is_unfinished).count() as u64
    }

    pub(super) fn has_failed_child(&self, task: &Task) -> bool {
        self.by_seq(task.waits_with).unwrap_or(task).has_lost_child
            || self
                .children_of(task)
                .any(|it| it.is_dead() || it.is_passing() && self.children(it) == 0)
    }

    pub(super) fn is_held(&self, task: &Task) -> bool {
        task.needs_success && (task.state == Pending || self.has_failed_child(task))
            || task.is_cleanup && task.state == Pending
    }

    pub(super) fn is_step(&self, task: &Task) -> bool {
        let mut both = [task].into_iter().chain(self.by_seq(task.parent));
        task.workflow.is_some() || both.any(|it| it.needs_success || it.is_marked)
    }

    /// For the tasks after `last_seq`.
    pub(super) fn join_workflows(&mut self, last_seq: u64) {
        for at in (0..self.tasks.len())
            .filter(|at| self.tasks[*at].seq > last_seq)
            .collect::<Vec<_>>()
        {
            let task = &self.tasks[at];
            let is_below = |it: &Task| self.linked_last_step(it) == task.seq;
            let starts = self.count(is_below) > 1
                && self.count(|it| is_below(it) && (it.needs_success || it.is_marked)) > 0;
            self.tasks[at].workflow = match self.by_seq(task.parent) {
                Some(parent) => parent.workflow,
                None => starts.then_some(task.seq),
            };
        }
    }

    fn has_other_step(&self, task: &Task, is_wanted: fn(&Task) -> bool) -> bool {
        let is_other = |it: &Task| it.workflow == task.workflow && it.seq != task.seq;
        task.workflow.is_some() && self.count(|it| is_other(it) && is_wanted(it)) > 0
    }

    pub(super) fn has_running_workflow(&self, task: &Task) -> bool {
        let parent = self.by_seq(task.parent);
        let mut later = parent
            .into_iter()
            .chain(parent.and_then(|it| self.by_seq(it.parent)));
        match task.workflow {
            Some(_) => self.has_other_step(task, Task::is_unfinished),
            None => later.any(Task::is_unfinished),
        }
    }

    pub(super) fn is_kept(&self, task: &Task) -> bool {
        let is_last =
            task.workflow == Some(task.seq) && (task.state != Completed || task.is_cleanup);
        !task.is_unfinished()
            && (is_last || task.is_stopped && task.has_payload || self.is_shared(task))
            && self.has_other_step(task, |it| {
                it.is_unfinished() || it.state == Discarded && it.has_payload
            })
    }

    pub(super) fn is_spared(&self, task: &Task) -> bool {
        task.state == Completed && (self.is_needed(task) || self.is_shared(task))
            || self.is_kept(task)
    }

    fn may_read(&self, task: &Task) -> bool {
        task.is_unfinished() || task.has_payload && self.is_step(task)
    }

    pub(super) fn is_needed(&self, task: &Task) -> bool {
        let needs = |it: &Task| it.reads(task) && self.may_read(it) && self.is_step(it);
        task.is_passing() || task.state == Completed && self.count(needs) > 0
    }

    pub(super) fn is_shared(&self, task: &Task) -> bool {
        self.count(|it| it.waits_with == Some(task.seq) && (self.may_read(it) || it.is_passing()))
            > 0
    }

    pub(super) fn is_retained(&self, task: &Task) -> bool {
        let is_read =
            task.state == Completed && self.count(|it| it.reads(task) && self.may_read(it)) > 0;
        is_read || task.is_passing() || self.is_shared(task) || self.is_kept(task)
    }

    pub(super) fn stop_or_resume(&mut self, at: usize) {
        let mut task = self.tasks[at].clone();
        let (waits, has_failed) = (self.children(&task) > 0, self.has_failed_child(&task));
        let must_stop = task.needs_success && !waits && has_failed;
        let is_untried = matches!(task.state, Available | Scheduled)
            && task.failures + task.lease_expirations == 0;
        if task.is_passing() {
            task.passes_on = (waits || has_failed) && self.by_seq(task.parent).is_some();
        } else if must_stop && task.is_unfinished() && task.state != Running {
            (task.state, task.until, task.is_stopped) = (Cancelled, self.wall, true);
        } else if task.is_stopped && task.has_payload && !must_stop && !task.is_cut
            || is_untried && waits && !task.had_children
        {
            (task.state, task.is_stopped) = (Pending, false);
        }
        task.had_children = waits;
        self.tasks[at] = task;
    }

    pub(super) fn remove(&mut self, at: usize) {
        let before = self.clone();
        let task = self.tasks.remove(at);
        for other in &mut self.tasks {
            if Some(other.seq) == task.parent {
                other.has_lost_child |= task.state != Completed || before.is_needed(&task);
            } else if other.waits_with.take_if(|it| *it == task.seq).is_some() {
                other.has_lost_child = before.may_read(other) || other.is_passing();
                if other.state == Pending {
                    (other.state, other.until) = (Cancelled, self.wall);
                    (other.is_stopped, other.is_cut) = (true, true);
                }
            }
        }
    }

    fn last_step(&self, task: &Task) -> u64 {
        let recorded = self.by_seq(task.workflow);
        recorded.map_or_else(|| self.linked_last_step(task), |last| last.seq)
    }

    fn linked_last_step(&self, task: &Task) -> u64 {
        self.by_seq(task.parent)
            .map_or(task.seq, |parent| self.linked_last_step(parent))
    }

    pub(super) fn act_by_id(&mut self, id: &str, action: Action) -> Result<TaskState, Reason> {
        if action == Action::Cancel && self.find(id).is_some_and(|at| self.tasks[at].is_stopped) {
            self.cancel_dead_letters(id);
        }
        self.act(id, action)
    }

    fn cancel_dead_letters(&mut self, id: &str) {
        let mut task = self.tasks[self.find(id).expect("the task exists")].clone();
        let open = self
            .children_of(&task)
            .filter(|it| it.state != Completed || it.is_passing());
        for child in Vec::from_iter(open.map(|it| it.id.clone())) {
            self.cancel_dead_letters(&child);
        }
        if task.state == Discarded && task.has_payload && self.is_step(&task) {
            (task.state, task.until) = (Cancelled, self.wall);
            self.put(task);
        }
    }

    pub(super) fn act_on_all(&mut self, filter: &TaskFilter, action: Action) {
        let matches = |it: &&Task| {
            it.queue == filter.queue.as_str() && filter.selection.states.contains(&it.state)
        };
        for id in Vec::from_iter(self.tasks.iter().filter(matches).map(|it| it.id.clone())) {
            let _ = self.act(&id, action);
        }
    }

    pub(super) fn act_on_workflow(&mut self, id: &str, action: Action) -> Result<(), Reason> {
        let last = self.last_step(&self.tasks[self.find(id).ok_or(Reason::NotFound)?]);
        let steps = self
            .tasks
            .iter()
            .filter(|task| self.last_step(task) == last);
        let mut steps = Vec::from_iter(steps.map(|task| task.id.clone()));
        let is_retry = matches!(action, Action::Run | Action::RunUnexpired);
        if is_retry {
            steps.reverse();
        }
        for id in steps {
            let task = self.find(&id).map(|at| self.tasks[at].clone());
            if let Some(mut task) = task
                .filter(|it| action == Action::Cancel && it.state == Discarded && it.has_payload)
            {
                (task.state, task.until) = (Cancelled, self.wall);
                self.put(task);
            }
            if !is_retry || self.find(&id).is_some_and(|at| self.tasks[at].is_dead()) {
                let _ = self.act(&id, action);
            }
        }
        Ok(())
    }
}
