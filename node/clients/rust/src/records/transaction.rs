//! Writes that change several records and tasks together.

use std::time::Duration;

use serde::Serialize;
use tonic::Code;

use crate::client::fill_in;
use crate::error::CallError;
use crate::lock::Lock;
use crate::records::Records;
use crate::v1;
use crate::v1::condition::Condition;
use crate::v1::effect::Effect;

/// Conditions and effects. Nothing happens before `send`, and then all of it or nothing.
#[derive(Debug, Clone)]
#[must_use = "nothing is written before it is sent"]
pub struct Write {
    records: Records,
    request: v1::WriteRequest,
    /// The first value that could not be written as JSON.
    malformed: Option<CallError>,
}

impl Write {
    pub(crate) fn new(records: Records) -> Write {
        let request = v1::WriteRequest {
            namespace: records.namespace.clone(),
            ..Default::default()
        };
        Write {
            records,
            request,
            malformed: None,
        }
    }

    /// Requires that the record has not changed since this revision. 0 means that there must be none.
    pub fn if_revision(self, key: &str, revision: u64) -> Write {
        self.condition(Condition::Record(v1::RecordIs {
            key: key.to_owned(),
            revision,
        }))
    }

    pub fn if_absent(self, key: &str) -> Write {
        self.if_revision(key, 0)
    }

    /// Requires that the lock is still held. A locked record can be changed only under this condition.
    pub fn if_locked(self, lock: &Lock) -> Write {
        self.if_held(lock.lease().clone())
    }

    /// Requires that a lease is still held, for example that of a claimed task.
    pub fn if_held(self, lease: v1::Lease) -> Write {
        self.condition(Condition::Lease(lease))
    }

    pub fn put<T: Serialize + ?Sized>(self, key: &str, value: &T) -> Write {
        self.put_for(key, value, Duration::ZERO)
    }

    /// Puts a value that is deleted after `ttl`, which is rounded up to milliseconds.
    pub fn put_for<T: Serialize + ?Sized>(mut self, key: &str, value: &T, ttl: Duration) -> Write {
        match serde_json::to_vec(value) {
            Ok(value) => self.effect(Effect::Put(v1::Put {
                key: key.to_owned(),
                value: value.into(),
                ttl_ms: ms(ttl),
            })),
            Err(error) => {
                let message = format!("the value for {key} cannot be written as JSON: {error}");
                let error = CallError::of_client(Code::InvalidArgument, "INVALID_FIELD", message);
                self.malformed.get_or_insert(error);
                self
            }
        }
    }

    pub fn delete(self, key: &str) -> Write {
        let key = key.to_owned();
        self.effect(Effect::Delete(v1::Delete { key }))
    }

    pub fn add(self, key: &str, by: i64) -> Write {
        self.effect(Effect::Add(v1::Add {
            key: key.to_owned(),
            by,
            ..Default::default()
        }))
    }

    /// Adds unless the sum would exceed `max`. The record is deleted after `ttl`, counted from the first add;
    /// zero means never.
    pub fn add_up_to(self, key: &str, by: i64, max: i64, ttl: Duration) -> Write {
        self.effect(Effect::Add(v1::Add {
            key: key.to_owned(),
            by,
            max: Some(max),
            ttl_ms: ms(ttl),
        }))
    }

    /// Creates a task. Without an id it gets a new one.
    pub fn create(self, queue: &str, mut task: v1::NewTask) -> Write {
        fill_in(&mut task.id);
        self.effect(Effect::Create(v1::CreateTask {
            queue: queue.to_owned(),
            task: Some(task),
        }))
    }

    /// Completes, fails or releases a claimed task.
    pub fn settle(self, action: v1::settle::Action) -> Write {
        let action = Some(action);
        self.effect(Effect::Settle(v1::Settle { action }))
    }

    /// Waits up to this long until the write can be done; a minute at most.
    pub fn wait(mut self, wait: Duration) -> Write {
        self.request.wait_ms = ms(wait);
        self
    }

    /// Sends the write, again if need be. An answer with `done: false` says in `found` what stood in the way.
    pub async fn send(self) -> Result<v1::WriteResponse, CallError> {
        if let Some(malformed) = self.malformed {
            return Err(malformed);
        }
        let written = self.records.client.write(self.request).await?;
        self.records.saw(written.revision);
        Ok(written)
    }

    /// Adds any effect of the protocol, also one that has no method here.
    pub fn effect(mut self, effect: Effect) -> Write {
        let effect = Some(effect);
        self.request.effects.push(v1::Effect { effect });
        self
    }

    /// Adds a condition of the protocol.
    pub fn condition(mut self, condition: Condition) -> Write {
        let condition = Some(condition);
        self.request.conditions.push(v1::Condition { condition });
        self
    }
}

/// Returns the duration in milliseconds, rounded up, because 0 means no end.
pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
