//! What a user knows about the tasks that they have created.

use taskstore_proto::v1::{self, TaskState::*};

use crate::model::{Creation, Name, TaskId};

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    NeedsSuccess,
    Cleanup,
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Removal {
    Deliberate,
    Housekeeping,
}

pub struct Step {
    pub id: TaskId,
    /// Tells it from a later task with the same id.
    pub seq: u64,
    pub queue: Name,
    pub kind: Kind,
    pub parent: Option<usize>,
    pub waits_with: Option<usize>,
    /// The last step, if the task is part of a workflow that the promises cover.
    pub workflow: Option<usize>,
    /// As last read, even if the task has been removed since.
    pub seen: v1::Task,
    pub removal: Option<Removal>,
    pub has_started: bool,
    pub is_cancelled: bool,
    /// The user has let it start out of order.
    pub is_forced: bool,
}

impl Kind {
    pub fn of(new: &Creation) -> Kind {
        match &new.options.details {
            Some(details) if details.needs_success => Kind::NeedsSuccess,
            _ if new.options.step.is_cleanup => Kind::Cleanup,
            _ => Kind::Always,
        }
    }
}

impl Step {
    pub fn exists(&self) -> bool {
        self.removal.is_none()
    }

    pub fn has_completed(&self) -> bool {
        self.seen.state() == Completed
    }

    pub fn is_finished(&self) -> bool {
        matches!(self.seen.state(), Completed | Discarded | Cancelled)
    }

    pub fn is_stopped(&self) -> bool {
        self.seen.state() == Cancelled && self.seen.error.starts_with("the workflow stopped")
    }
}

#[derive(Default)]
pub struct Steps(pub Vec<Step>);

impl Steps {
    pub fn find(&self, id: &TaskId) -> Option<usize> {
        self.0.iter().position(|it| it.exists() && it.id == *id)
    }

    /// The existing steps of a workflow.
    pub fn of(&self, workflow: usize) -> impl Iterator<Item = &Step> {
        let all = self.0.iter();
        all.filter(move |it| it.exists() && it.workflow == Some(workflow))
    }

    /// The steps whose results this one reads.
    pub fn directly_before(&self, at: usize) -> impl Iterator<Item = (usize, &Step)> {
        let owner = self.0[at].waits_with.unwrap_or(at);
        let all = self.0.iter().enumerate();
        all.filter(move |(_, it)| it.parent == Some(owner))
    }

    /// Those, and the steps before each completed cleanup step among them.
    pub fn before(&self, at: usize) -> Vec<usize> {
        let mut found = Vec::new();
        for (earlier, step) in self.directly_before(at) {
            found.push(earlier);
            if step.kind == Kind::Cleanup && step.has_completed() {
                found.extend(self.before(earlier));
            }
        }
        found
    }

    /// Whether the first branch of its fan-out is gone.
    pub fn is_cut(&self, at: usize) -> bool {
        self.0[at].waits_with.is_some_and(|it| !self.0[it].exists())
    }
}
