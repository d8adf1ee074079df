//! Workflows in the model: steps that stop and resume, and actions on all steps.

use super::outcome::Reason;
use super::{Model, Task};
use crate::commands::Action;
use crate::model::TaskState::*;

impl Model {
    fn has_failed_child(&self, task: &Task) -> bool {
        task.has_lost_child
            || self.count(|child| child.parent == Some(task.seq) && child.is_dead()) > 0
    }

    pub(super) fn is_held(&self, task: &Task) -> bool {
        task.needs_success && (task.state == Pending || self.has_failed_child(task))
    }

    pub(super) fn stop_or_resume(&mut self, at: usize) {
        let task = self.tasks[at].clone();
        let must_stop =
            task.needs_success && self.children(task.seq) == 0 && self.has_failed_child(&task);
        let stored = &mut self.tasks[at];
        if task.state == Pending && must_stop {
            (stored.state, stored.until, stored.is_stopped) = (Cancelled, self.wall, true);
        } else if task.is_stopped && task.has_payload && !must_stop {
            (stored.state, stored.is_stopped) = (Pending, false);
            self.wait_for_child(task.parent);
        }
    }

    pub(super) fn remove(&mut self, at: usize) {
        let task = self.tasks.remove(at);
        if let Some(parent) = self.tasks.iter_mut().find(|it| Some(it.seq) == task.parent) {
            parent.has_lost_child |= task.state != Completed;
        }
    }

    pub(super) fn remove_all(&mut self, is_due: impl Fn(&Task) -> bool) {
        while let Some(at) = self.tasks.iter().position(&is_due) {
            self.remove(at);
        }
    }

    fn last_step(&self, task: &Task) -> u64 {
        let parent = self.tasks.iter().find(|it| Some(it.seq) == task.parent);
        parent.map_or(task.seq, |parent| self.last_step(parent))
    }

    pub(super) fn act_on_workflow(&mut self, id: &str, action: Action) -> Result<(), Reason> {
        let last = self.last_step(&self.tasks[self.find(id).ok_or(Reason::NotFound)?]);
        let steps = self
            .tasks
            .iter()
            .filter(|task| self.last_step(task) == last);
        let mut steps = Vec::from_iter(steps.map(|task| task.id.clone()));
        if action == Action::Run {
            steps.reverse();
        }
        for id in steps {
            if action != Action::Run || self.find(&id).is_some_and(|at| self.tasks[at].is_dead()) {
                let _ = self.act(&id, action);
            }
        }
        Ok(())
    }
}
