//! The encoding of an action. Fields are encoded by position, so `seen` is a further variant of the target.

use serde::{Deserialize, Serialize};

use super::{Action, TaskFilter};
use crate::model::{Name, Seen, TaskId};

#[derive(Serialize, Deserialize)]
pub struct TaskAction {
    namespace: Name,
    target: Target,
    action: Action,
}

#[derive(Serialize, Deserialize)]
enum Target {
    Ids(Vec<TaskId>),
    Filter(TaskFilter),
    Found(Box<TaskFilter>, Vec<u64>),
    Workflow(TaskId),
    // From feature level 11 on:
    Guarded(Seen, super::Target),
}

impl From<super::TaskAction> for TaskAction {
    fn from(act: super::TaskAction) -> TaskAction {
        let target = match (act.seen, act.target) {
            (Some(seen), target) => Target::Guarded(seen, target),
            (None, super::Target::Ids(ids)) => Target::Ids(ids),
            (None, super::Target::Filter(filter)) => Target::Filter(filter),
            (None, super::Target::Found(filter, found)) => Target::Found(filter, found),
            (None, super::Target::Workflow(id)) => Target::Workflow(id),
        };
        TaskAction {
            namespace: act.namespace,
            target,
            action: act.action,
        }
    }
}

impl From<TaskAction> for super::TaskAction {
    fn from(stored: TaskAction) -> super::TaskAction {
        let (seen, target) = match stored.target {
            Target::Guarded(seen, target) => (Some(seen), target),
            Target::Ids(ids) => (None, super::Target::Ids(ids)),
            Target::Filter(filter) => (None, super::Target::Filter(filter)),
            Target::Found(filter, found) => (None, super::Target::Found(filter, found)),
            Target::Workflow(id) => (None, super::Target::Workflow(id)),
        };
        super::TaskAction {
            namespace: stored.namespace,
            target,
            action: stored.action,
            seen,
        }
    }
}
