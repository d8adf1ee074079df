//! The command that creates tasks. Those of the first feature levels stand in `old/creates.rs`, and come to the same.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::command::NewTask;
use super::hash;
use super::id::{Name, TaskId};
use super::task::details::Details;
use limits::LEASE_MS_DEFAULT;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateTasks<T = (NewTask, Extras)> {
    pub namespace: Name,
    pub queue: Name,
    pub tasks: Vec<T>,
}

impl<T> CreateTasks<T> {
    /// The same command with its tasks in another form.
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> CreateTasks<U> {
        CreateTasks {
            namespace: self.namespace,
            queue: self.queue,
            tasks: self.tasks.into_iter().map(task).collect(),
        }
    }
}

/// The fields that few new tasks have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    pub unique: Option<Unique>,
    pub tie: Tie,
    pub details: Option<Box<Details>>,
}

impl Extras {
    /// The bytes that the caller brings along beside the payload. Everything else of a task is small.
    pub fn bytes(&self) -> usize {
        self.details.as_deref().map_or(0, Details::bytes)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unique {
    /// At most one task of the queue waits with this key.
    pub key: String,
    /// A running task counts, too.
    pub running: bool,
    /// A task that waits gives way to the new one.
    pub replace: bool,
}

/// Makes a new task of a message whose fields were checked. `details` are those of the message.
pub fn of_message(
    id: TaskId,
    message: v1::NewTask,
    details: Option<Box<Details>>,
) -> (NewTask, Extras) {
    let task = NewTask {
        id,
        kind: message.kind,
        content_type: message.content_type,
        priority: message.priority as u8,
        not_before_ms: message.not_before_ms,
        lease_ms: match message.lease_ms {
            0 => LEASE_MS_DEFAULT,
            named => named,
        },
        attempts_max: message.attempts_max,
        payload_hash: hash::of_payload(&message.payload),
        payload: message.payload,
    };
    let unique = (!message.unique_key.is_empty()).then_some(Unique {
        key: message.unique_key,
        running: message.unique_running,
        replace: message.replace,
    });
    let tie = Tie {
        group: message.group.into(),
        parent: TaskId::parse(&message.parent).ok(),
    };
    let extras = Extras {
        unique,
        tie,
        details,
    };
    (task, extras)
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tie {
    /// The group of the task; empty if it has none.
    pub group: Arc<str>,
    /// The task that waits until this one is finished.
    pub parent: Option<TaskId>,
}
