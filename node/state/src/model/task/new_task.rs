//! A task as it is submitted. From feature level 5 on, the log holds the protobuf message that its creator sent, so a new
//! field needs no new command.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use taskstore_api::v1;

use super::carried;
use super::carried::Carried;
use super::details::Details;
use super::payload::payload_hash;
use crate::model::id::{Name, TaskId};
use limits::LEASE_MS_DEFAULT;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewTask {
    pub id: TaskId,
    pub kind: String,
    pub content_type: String,
    pub priority: u8,
    /// 0: now.
    pub not_before_ms: u64,
    pub lease_ms: u64,
    /// 0: the default of the store's feature level, from level 2 on.
    pub attempts_max: u32,
    /// First 128 bits of BLAKE3 over the payload, made by the proposer: apply never reads a payload.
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
    /// The same command with its tasks in another form.
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> CreateTasks<U> {
        CreateTasks {
            namespace: self.namespace,
            queue: self.queue,
            tasks: self.tasks.into_iter().map(task).collect(),
        }
    }
}

/// A task to create. Persisted as the hash of its payload and its message.
#[derive(Debug, Clone, PartialEq)]
pub struct Creation {
    pub task: NewTask,
    pub extras: TaskOptions,
    /// The encoded `v1::NewTask` that the other fields were read from. Commands of the first levels have none.
    pub(crate) message: Option<Bytes>,
}

impl Creation {
    /// Takes a task whose fields were checked, and the message that it was decoded from.
    pub fn of_message(checked: v1::NewTask, message: Bytes) -> Creation {
        let payload_hash = payload_hash(&checked.payload);
        Creation::with_hash(checked, message, payload_hash)
    }

    /// Takes a task that the store has made itself, such as that of a schedule.
    pub fn new(checked: v1::NewTask) -> Creation {
        let message = checked.encode_to_vec().into();
        Creation::of_message(checked, message)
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
            attempts_max: new.attempts_max,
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
        let extras = TaskOptions {
            unique,
            links,
            details,
        };
        Creation {
            task,
            extras,
            message: Some(message),
        }
    }

    /// The bytes of payload and details. Everything else of a task is small.
    pub fn bytes(&self) -> usize {
        self.task.payload.len() + self.extras.details.as_deref().map_or(0, Details::bytes)
    }
}

impl Serialize for Creation {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.message {
            Some(message) => (self.task.payload_hash, message).serialize(to),
            None => Err(ser::Error::custom("a task at feature level 5 requires its protobuf message")),
        }
    }
}

impl<'de> Deserialize<'de> for Creation {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Creation, D::Error> {
        let (payload_hash, message) = <([u8; 16], Bytes)>::deserialize(from)?;
        let new = carried::decode_rest(&message).map_err(de::Error::custom)?;
        Ok(Creation::with_hash(new, message, payload_hash))
    }
}

/// The fields that few new tasks have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskOptions {
    pub unique: Option<UniqueKey>,
    pub links: Links,
    pub details: Option<Box<Details>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKey {
    /// At most one task of the queue waits with this key.
    pub key: String,
    /// A running task counts, too.
    pub running: bool,
    /// A task that waits gives direction to the new one.
    pub replace: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Links {
    /// The group of the task; empty if it has none.
    pub group: Arc<str>,
    /// The task that waits until this one is finished.
    pub parent: Option<TaskId>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateEffect {
    pub queue: Name,
    pub new: Creation,
}
