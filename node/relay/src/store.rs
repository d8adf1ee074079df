//! Reads and replaces the cursor in a real store.

use state::model::Name;
use taskstore_api::v1::condition::Condition;
use taskstore_api::v1::effect::Effect;
use taskstore_api::{CallError, TaskStoreClient, v1};

use crate::cursor::{Cursor, Stored};
use crate::error::Error;
use crate::relay::{Outcome, Rejection, Store};

pub struct RemoteStore {
    client: TaskStoreClient,
    namespace: String,
    key: String,
}

impl RemoteStore {
    pub fn new(client: TaskStoreClient, namespace: &Name, outbox: &Name) -> RemoteStore {
        RemoteStore {
            client,
            namespace: namespace.as_str().to_owned(),
            key: format!("outbox/{}", outbox.as_str()),
        }
    }
}

impl Store for RemoteStore {
    async fn read(&self) -> Result<(Stored, u64), Error> {
        let request = v1::GetRecordsRequest {
            namespace: self.namespace.clone(),
            keys: vec![self.key.clone()],
            min_revision: None,
        };
        let response = self.client.call(request).await?;
        let Some(record) = response.records.first() else {
            return Ok((Stored::default(), response.revision));
        };
        let malformed = |source| Error::Cursor {
            key: self.key.clone(),
            source,
        };
        let stored = Stored {
            revision: record.revision,
            cursor: serde_json::from_slice(&record.value).map_err(malformed)?,
        };
        Ok((stored, response.revision))
    }

    async fn commit(
        &self,
        expected: u64,
        cursor: &Cursor,
        tasks: &[v1::CreateTask],
    ) -> Result<Outcome, Error> {
        let unchanged = Condition::Record(v1::RecordIs {
            key: self.key.clone(),
            revision: expected,
        });
        let value = serde_json::to_vec(cursor).expect("plain values always encode");
        let put = Effect::Put(v1::Put {
            key: self.key.clone(),
            value: value.into(),
            ttl_ms: 0,
        });
        let effects = tasks.iter().cloned().map(Effect::Create).chain([put]);
        let request = v1::WriteRequest {
            namespace: self.namespace.clone(),
            conditions: vec![v1::Condition {
                condition: Some(unchanged),
            }],
            effects: effects.map(|it| v1::Effect { effect: Some(it) }).collect(),
            ..v1::WriteRequest::default()
        };
        match self.client.write(request).await {
            Ok(v1::WriteResponse { done: false, .. }) => Ok(Outcome::Conflict),
            Ok(v1::WriteResponse { revision, .. }) => Ok(Outcome::Committed { revision }),
            Err(error) => match rejection(&error).filter(|_| !tasks.is_empty()) {
                Some(rejection) => Ok(Outcome::Rejected(rejection)),
                None => Err(error.into()),
            },
        }
    }

    /// Only a plain create can compare: a completed task has no payload to read. If the other task has just been
    /// deleted, this creates the row's task, and a retry finds it by its id.
    async fn compare(&self, task: &v1::CreateTask) -> Result<Option<Rejection>, Error> {
        let mut task = task.clone();
        // Each insert computes its own time from a delay. The store does not compare a delay.
        if let Some(new) = task.task.as_mut().filter(|new| new.not_before_ms > 0) {
            let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
            new.delay_ms = std::mem::take(&mut new.not_before_ms)
                .saturating_sub(now_ms)
                .max(1);
        }
        let request = v1::CreateRequest {
            namespace: self.namespace.clone(),
            queue: task.queue,
            task: task.task,
        };
        match self.client.call(request).await {
            Ok(_) => Ok(None),
            Err(error) => Ok(Some(rejection(&error).ok_or(error)?)),
        }
    }
}

/// Returns `None` for an error that says nothing about the tasks.
fn rejection(error: &CallError) -> Option<Rejection> {
    // The position within the transaction means nothing to the author of the row.
    let message = error.message.strip_prefix("effects[0]");
    let message = message.map_or(&*error.message, |rest| {
        rest.trim_start_matches(['.', ':', ' '])
    });
    let text = format!("{}: {message}", error.reason());
    match error.reason() {
        "DUPLICATE" | "TASK_DISCARDED" | "TASK_CANCELLED" => Some(Rejection::Duplicate(text)),
        "INVALID_FIELD" | "TOO_LARGE" | "ID_TOO_OLD" => Some(Rejection::Invalid(text)),
        "QUEUE_FULL" | "NOT_ALLOWED" => Some(Rejection::Blocked(text)),
        _ => None,
    }
}
