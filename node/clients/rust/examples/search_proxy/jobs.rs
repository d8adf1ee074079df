//! Resumable background jobs: each is a task, with a record for its progress.

use std::time::Duration;

use taskstore_api::v1;
use taskstore_api::v1::settle::Action;

use super::error::{Result, done};
use super::store::Store;

/// A job that this process works on.
pub struct Job {
    pub id: String,
    pub params: bytes::Bytes,
    /// The last progress, which may come from a process that crashed.
    pub cursor: u64,
    lease: v1::Lease,
}

/// What a process reports about its job.
pub enum Progress {
    At(u64),
    Completed(String),
    Failed(String),
}

impl Store {
    /// Adds a job and returns its id.
    pub async fn enqueue(&self, queue: &str, params: &str) -> Result<String> {
        let task = v1::NewTask {
            payload: params.to_owned().into(),
            ..Default::default()
        };
        let request = v1::CreateRequest {
            namespace: self.namespace.clone(),
            queue: queue.to_owned(),
            task: Some(task),
        };
        Ok(self.client.create(request).await?.id)
    }

    /// Waits up to a minute for a job. Another process gets it if this one doesn't report within `lease`.
    pub async fn dequeue(&self, queue: &str, lease: Duration) -> Result<Option<Job>> {
        let request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: vec![queue.to_owned()],
            lease_ms: lease.as_millis() as u64,
            wait_ms: 60_000,
            ..Default::default()
        };
        let Some(claimed) = self.client.claim(request).await?.tasks.pop() else {
            return Ok(None);
        };
        let task = claimed.task.unwrap_or_default();
        let cursor = self.records.get(&cursor(&task.id)).await?;
        let lease = v1::Lease {
            namespace: task.namespace,
            id: task.id.clone(),
            lease_token: claimed.lease_token,
            ..Default::default()
        };
        Ok(Some(Job {
            id: task.id,
            params: task.payload,
            cursor: cursor.map_or(0, |cursor| cursor.value),
            lease,
        }))
    }

    /// Saves its progress and extends the lease, or finishes the job, in one transaction. Fails with LEASE_LOST if
    /// another process has taken over.
    pub async fn report(&self, job: &Job, progress: Progress) -> Result<()> {
        let (lease, cursor) = (Some(job.lease.clone()), cursor(&job.id));
        let write = self.records.write();
        let write = match progress {
            Progress::At(position) => {
                let extend = v1::ExtendRequest {
                    lease,
                    lease_ms: 0,
                    ..Default::default()
                };
                write.settle(Action::Extend(extend)).put(&cursor, &position)
            }
            Progress::Completed(result) => {
                let result = result.into();
                let complete = v1::CompleteRequest { lease, result };
                write.settle(Action::Complete(complete)).delete(&cursor)
            }
            Progress::Failed(error) => write.settle(Action::Fail(v1::FailRequest {
                lease,
                error,
                ..Default::default()
            })),
        };
        done(write.try_send().await?)
    }

    pub async fn job(&self, id: &str) -> Result<v1::Task> {
        let request = v1::GetRequest {
            namespace: self.namespace.clone(),
            id: id.to_owned(),
            ..Default::default()
        };
        Ok(self.client.get(request).await?)
    }

    /// Returns the oldest jobs in these states. Empty means all states.
    pub async fn jobs(
        &self,
        queue: &str,
        states: &[v1::TaskState],
        limit: u32,
    ) -> Result<Vec<v1::Task>> {
        let request = v1::ListRequest {
            namespace: self.namespace.clone(),
            queue: queue.to_owned(),
            states: states.iter().map(|state| i32::from(*state)).collect(),
            page_size: limit,
            ..Default::default()
        };
        Ok(self.client.list(request).await?.tasks)
    }
}

fn cursor(job: &str) -> String {
    format!("job-cursors/{job}")
}
