//! A task as it is submitted. From feature level 5 on, the log holds the client's protobuf message, so a new field
//! needs no new command.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use taskstore_proto::v1;

use crate::model::{Carried, Details, Feature, Level, Name, TaskId, When, carried, payload_hash};
use limits::LEASE_MS_DEFAULT;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewTask {
    pub id: TaskId,
    pub kind: String,
    pub content_type: String,
    pub priority: u8,
    /// 0 means immediately.
    pub not_before_ms: u64,
    pub lease_ms: u64,
    /// From feature level 2 on, 0 selects the default.
    pub max_attempts: u32,
    /// The first 128 bits of BLAKE3, computed by the proposer because apply never reads payloads.
    pub payload_hash: [u8; 16],
    pub payload: Bytes,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateTasks<T = Creation> {
    pub namespace: Name,
    pub queue: Name,
    pub tasks: Vec<T>,
}

impl<T> CreateTasks<T> {
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> CreateTasks<U> {
        CreateTasks {
            namespace: self.namespace,
            queue: self.queue,
            tasks: self.tasks.into_iter().map(task).collect(),
        }
    }
}

/// A task to create. Persisted as its payload hash and its protobuf message.
#[derive(Debug, Clone, PartialEq)]
pub struct Creation {
    pub task: NewTask,
    pub options: TaskOptions,
    /// The encoded `v1::NewTask` that the other fields were decoded from. `None` in legacy commands.
    pub(crate) message: Option<Bytes>,
}

impl Creation {
    /// Takes a validated task and the message that it was decoded from.
    pub fn from_message(checked: v1::NewTask, message: Bytes) -> Creation {
        let payload_hash = payload_hash(&checked.payload);
        Creation::with_hash(checked, message, payload_hash)
    }

    /// Takes a task that the store built itself, such as a schedule's.
    pub fn new(checked: v1::NewTask) -> Creation {
        let message = checked.encode_to_vec().into();
        Creation::from_message(checked, message)
    }

    fn with_hash(new: v1::NewTask, message: Bytes, payload_hash: [u8; 16]) -> Creation {
        let details = Details::of(&new, Carried::of(&message));
        let task = NewTask {
            id: TaskId::unchecked(&new.id),
            kind: new.kind,
            content_type: new.content_type,
            priority: new.priority as u8,
            not_before_ms: new.not_before_ms,
            lease_ms: match new.lease_ms {
                0 => LEASE_MS_DEFAULT,
                named => named,
            },
            max_attempts: new.max_attempts,
            payload_hash,
            payload: new.payload,
        };
        let unique = (!new.unique_key.is_empty()).then_some(UniqueKey {
            key: new.unique_key,
            running: new.unique_running,
            replace: new.replace,
        });
        let links = Links {
            group: new.group.into(),
            parent: (!new.parent.is_empty()).then(|| TaskId::unchecked(&new.parent)),
        };
        let options = TaskOptions {
            unique,
            links,
            details,
            delay_ms: new.delay_ms,
            step: StepOptions {
                when: match (new.cleanup, new.always) {
                    (true, _) => When::Cleanup,
                    (false, true) => When::Always,
                    (false, false) => When::Success,
                },
                is_held: new.held,
                waits_with: (!new.waits_with.is_empty())
                    .then(|| Box::new(TaskId::unchecked(&new.waits_with))),
            },
        };
        Creation {
            task,
            options,
            message: Some(message),
        }
    }

    /// Whether the task makes a workflow of its transaction.
    pub fn is_step(&self, level: Level) -> bool {
        self.needs_success()
            || self.options.step.has_legacy_option()
            || level.has(Feature::WorkflowRules) && self.options.links.parent.is_some()
    }

    fn needs_success(&self) -> bool {
        self.options
            .details
            .as_ref()
            .is_some_and(|it| it.needs_success)
    }

    /// The size of the payload and details. The other fields are negligible.
    pub fn bytes(&self) -> usize {
        self.task.payload.len() + self.options.details.as_deref().map_or(0, Details::bytes)
    }
}

impl Serialize for Creation {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.message {
            Some(message) => (self.task.payload_hash, message).serialize(to),
            None => Err(ser::Error::custom(
                "a task at feature level 5 requires its protobuf message",
            )),
        }
    }
}

impl<'de> Deserialize<'de> for Creation {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Creation, D::Error> {
        let (payload_hash, message) = <([u8; 16], Bytes)>::deserialize(from)?;
        let new = carried::decode_typed(&message).map_err(de::Error::custom)?;
        Ok(Creation::with_hash(new, message, payload_hash))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskOptions {
    pub unique: Option<UniqueKey>,
    pub links: Links,
    pub details: Option<Box<Details>>,
    /// If not 0, the receiving member has computed `not_before_ms` from it.
    pub delay_ms: u64,
    pub step: StepOptions,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StepOptions {
    pub when: When,
    pub is_held: bool,
    /// Boxed, because few tasks have it.
    pub waits_with: Option<Box<TaskId>>,
}

impl StepOptions {
    /// Whether it has an option that feature level 10 knows.
    pub fn has_legacy_option(&self) -> bool {
        self.when == When::Cleanup || self.waits_with.is_some()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKey {
    /// At most one task with this key waits in the queue.
    pub key: String,
    /// Whether a running task also holds the key.
    pub running: bool,
    /// Whether the new task replaces a waiting one.
    pub replace: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Links {
    /// Empty if the task has no group.
    pub group: Arc<str>,
    /// The task that waits for this one to finish.
    pub parent: Option<TaskId>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateEffect {
    pub queue: Name,
    pub new: Creation,
}
