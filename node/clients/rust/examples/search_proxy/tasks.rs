//! The status of each indexing request, and the idempotency keys that deduplicate those requests.

use std::time::Duration;

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use taskstore_api::{Record, Write, v1};

use super::error::{Error, Result, done};
use super::store::Store;
use super::table::{Table, now_ms};

/// Retention of finished tasks.
const FINISHED_TTL: Duration = Duration::from_secs(7 * 24 * 3600);
const KEY_TTL: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    Enqueued,
    Processing,
    Succeeded,
    Failed,
    Canceled,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Task {
    pub id: String,
    pub created_ms: u64,
    pub status: Status,
}

/// The first request with an idempotency key.
#[derive(Debug, Serialize, Deserialize)]
pub struct First {
    pub body_sha256: String,
    pub task: String,
    pub created_ms: u64,
}

impl Task {
    pub fn new(id: &str) -> Task {
        Task {
            id: id.to_owned(),
            created_ms: now_ms(),
            status: Status::Enqueued,
        }
    }

    /// Saves the task and its entry in the status index. Only finished tasks expire.
    fn put(&self, write: Write) -> Write {
        let has_ended = self.status > Status::Processing;
        let ttl = has_ended.then_some(FINISHED_TTL);
        let write = write.put_for(&format!("tasks/{}", self.id), self, ttl);
        write.put_for(&self.by_status(), self, ttl)
    }

    fn by_status(&self) -> String {
        let Task {
            id,
            created_ms,
            status,
        } = self;
        format!("tasks-by-status/{status:?}/{created_ms:015}/{id}")
    }
}

impl Store {
    pub fn tasks(&self) -> Table<Task> {
        self.table("tasks", None)
    }

    /// The task's id on each search node, by `task/node`. Separate rows avoid contention between nodes.
    pub fn tasks_on_nodes(&self) -> Table<u64> {
        self.table("tasks-on-nodes", FINISHED_TTL)
    }

    pub fn idempotency_keys(&self) -> Table<First> {
        self.table("idempotency-keys", KEY_TTL)
    }

    pub async fn insert_task(&self, task: &Task) -> Result<()> {
        let write = self.records.write().if_absent(&self.tasks().key(&task.id));
        done(task.put(write).try_send().await?)
    }

    /// Inserts a task for the first request with an idempotency key. A repeated request gets the id of that
    /// task, and 409 if its body differs.
    pub async fn insert_task_once(&self, key: &str, body: &[u8], task: &Task) -> Result<String> {
        let first = First {
            body_sha256: sha256(body),
            task: task.id.clone(),
            created_ms: task.created_ms,
        };
        let row = self.idempotency_keys().key(key);
        let write = self.records.write().if_absent(&row);
        let write = task.put(write.if_absent(&self.tasks().key(&task.id)));
        match write.put_for(&row, &first, KEY_TTL).try_send().await?.done {
            true => Ok(first.task),
            false => self.task_of(key, body).await?.ok_or(Error::Conflict),
        }
    }

    /// Returns the id of the task created by the first request with this key, if any.
    pub async fn task_of(&self, key: &str, body: &[u8]) -> Result<Option<String>> {
        let first = self.idempotency_keys().get(key).await?;
        match first.map(|first| first.value) {
            Some(first) if first.body_sha256 != sha256(body) => Err(Error::KeyReused),
            first => Ok(first.map(|first| first.task)),
        }
    }

    /// Sets the status of a task. It only moves forward, even if nodes report out of order.
    pub async fn set_status(&self, id: &str, status: Status) -> Result<()> {
        loop {
            let Record {
                key,
                revision,
                value: before,
                ..
            } = self.tasks().get(id).await?.ok_or(Error::Missing)?;
            if status <= before.status {
                return Ok(());
            }
            let write = self.records.write().if_revision(&key, revision);
            let write = write.delete(&before.by_status());
            let task = Task { status, ..before };
            if task.put(write).try_send().await?.done {
                return Ok(());
            }
        }
    }

    /// Returns tasks of one status, newest first.
    pub async fn list_tasks(&self, status: Status, limit: u32) -> Result<Vec<Task>> {
        let request = v1::ListRecordsRequest {
            namespace: self.namespace.clone(),
            prefix: format!("tasks-by-status/{status:?}/"),
            descending: true,
            page_size: limit,
            ..Default::default()
        };
        let page = self.client.list_records(request).await?;
        let read = |record: v1::Record| serde_json::from_slice(&record.value).ok();
        Ok(page.records.into_iter().filter_map(read).collect())
    }
}

/// Returns the SHA-256 in hex.
pub fn sha256(bytes: &[u8]) -> String {
    let hash = digest(&SHA256, bytes);
    hash.as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
