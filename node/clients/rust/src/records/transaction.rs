//! Builds transactions over records and tasks.

use std::time::Duration;

use serde::Serialize;
use tonic::Code;

use super::lock::Lock;
use super::{Records, lease_held};
use crate::client::ensure_id;
use crate::error::CallError;
use crate::v1;
use crate::v1::condition::Condition;
use crate::v1::effect::Effect;

/// A transaction: conditions and effects that [`send`](Self::send) applies atomically.
#[doc(alias = "Transaction")]
#[derive(Debug, Clone)]
#[must_use = "a transaction does nothing until it is sent"]
pub struct Write {
    records: Records,
    request: v1::WriteRequest,
    /// The first serialization error, which `send` returns.
    error: Option<CallError>,
}

impl Write {
    pub(super) fn new(records: Records) -> Write {
        let request = v1::WriteRequest {
            namespace: records.namespace.clone(),
            ..Default::default()
        };
        Write {
            records,
            request,
            error: None,
        }
    }

    /// Compare-and-swap: requires the record to have this revision, or with 0, not to exist.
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
        self.put_for(key, value, None)
    }

    /// Sets a value that expires after `ttl`, or never with `None`.
    pub fn put_for<T: Serialize + ?Sized>(
        mut self,
        key: &str,
        value: &T,
        ttl: impl Into<Option<Duration>>,
    ) -> Write {
        match serde_json::to_vec(value) {
            Ok(value) => self.effect(Effect::Put(v1::Put {
                key: key.to_owned(),
                value: value.into(),
                ttl_ms: ttl_ms(ttl.into()),
            })),
            Err(error) => {
                let message = format!("cannot serialize the value of {key} as JSON: {error}");
                let error = CallError::local(Code::InvalidArgument, "INVALID_FIELD", message);
                self.error.get_or_insert(error);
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

    /// Adds to a counter, and blocks the transaction if the sum would exceed `max`. The record expires `ttl` after the
    /// first add, or never with `None`.
    pub fn add_up_to(self, key: &str, by: i64, max: i64, ttl: Option<Duration>) -> Write {
        self.effect(Effect::Add(v1::Add {
            key: key.to_owned(),
            by,
            max: Some(max),
            ttl_ms: ttl_ms(ttl),
        }))
    }

    /// Creates a task, with a generated id if it has none.
    pub fn create(self, queue: &str, mut task: v1::NewTask) -> Write {
        ensure_id(&mut task.id);
        self.effect(Effect::Create(v1::CreateTask {
            queue: queue.to_owned(),
            task: Some(task),
        }))
    }

    /// Completes, fails, releases or extends a claimed task.
    pub fn settle(self, action: v1::settle::Action) -> Write {
        let action = Some(action);
        self.effect(Effect::Settle(v1::Settle { action }))
    }

    /// Sets how long to wait until the transaction can commit, up to a minute.
    pub fn wait(mut self, wait: Duration) -> Write {
        self.request.wait_ms = ms(wait);
        self
    }

    /// Commits the transaction. Fails with LEASE_HELD if one of its records is leased, and with REVISION_MISMATCH if a
    /// condition or a counter's limit has blocked it.
    pub async fn send(self) -> Result<v1::WriteResponse, CallError> {
        let own = Vec::from_iter(self.request.conditions.iter().filter_map(
            |it| match &it.condition {
                Some(Condition::Lease(lease)) => Some(lease.lease_token),
                _ => None,
            },
        ));
        let written = self.try_send().await?;
        if written.done {
            return Ok(written);
        }
        let is_held = |it: &&v1::Record| it.lease_token != 0 && !own.contains(&it.lease_token);
        Err(written.found.iter().find(is_held).map_or_else(
            || {
                let message = "the transaction did not commit: a condition failed, or a counter is at its limit";
                CallError::local(Code::FailedPrecondition, "REVISION_MISMATCH", message.to_owned())
            },
            lease_held,
        ))
    }

    /// Like [`send`](Self::send), but a conflict is no error: `done` is then false, and `found` has the conflicting
    /// records.
    pub async fn try_send(self) -> Result<v1::WriteResponse, CallError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        let written = self.records.client.write(self.request).await?;
        self.records.observe_revision(written.revision);
        Ok(written)
    }

    /// Adds a raw effect.
    pub fn effect(mut self, effect: Effect) -> Write {
        let effect = Some(effect);
        self.request.effects.push(v1::Effect { effect });
        self
    }

    /// Adds a raw condition.
    pub fn condition(mut self, condition: Condition) -> Write {
        let condition = Some(condition);
        self.request.conditions.push(v1::Condition { condition });
        self
    }
}

/// The API reads 0 as "never".
fn ttl_ms(ttl: Option<Duration>) -> u64 {
    ttl.map_or(0, |ttl| ms(ttl).max(1))
}

/// Converts to milliseconds, rounding up.
pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
