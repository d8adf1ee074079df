//! Calls on one queue, for a single producer and worker.

use anyhow::{Context, Result, ensure};
use taskstore_api::{CallError, v1};
use tokio::time::Instant;

use crate::store::{NAMESPACE, Store, unique_id};
use crate::wait::STALL_LIMIT;

/// Short enough to expire during a fault.
pub const LEASE_MS: u64 = 3_000;
const CLAIM_WAIT_MS: u64 = 300;

pub struct Queue<'a> {
    pub store: &'a Store,
    pub name: String,
}

impl<'a> Queue<'a> {
    pub fn new(store: &'a Store, name: impl Into<String>) -> Queue<'a> {
        let name = name.into();
        Queue { store, name }
    }

    pub fn for_load(&self) -> load::queue::Queue {
        load::queue::Queue {
            client: self.store.client(),
            namespace: NAMESPACE.into(),
            name: self.name.clone(),
        }
    }

    pub async fn set(&self, settings: v1::QueueSettings) -> Result<()> {
        let request = v1::SetQueueRequest {
            namespace: NAMESPACE.into(),
            queue: self.name.clone(),
            settings: Some(settings),
        };
        self.store.call(request).await.context("set").map(drop)
    }

    pub async fn stats(&self) -> Result<v1::QueueStatsResponse> {
        self.for_load().stats().await
    }

    pub async fn create(&self, task: &v1::NewTask) -> Result<v1::CreateResponse, CallError> {
        let request = v1::CreateRequest {
            namespace: NAMESPACE.into(),
            queue: self.name.clone(),
            task: Some(task.clone()),
        };
        self.store.call(request).await
    }

    pub async fn get(&self, id: &str) -> Result<v1::Task> {
        let request = v1::GetRequest {
            namespace: NAMESPACE.into(),
            id: id.into(),
            view: v1::View::Full.into(),
            ..Default::default()
        };
        self.store.call(request).await.context("get")
    }

    /// Applies a bulk action to all tasks that it can apply to.
    pub async fn act(&self, action: v1::Action) -> Result<()> {
        let request = v1::ActRequest {
            namespace: NAMESPACE.into(),
            action: action.into(),
            filter: Some(v1::Filter {
                queue: self.name.clone(),
                all: true,
                ..Default::default()
            }),
            ..Default::default()
        };
        while self.store.call(request.clone()).await?.more {}
        Ok(())
    }

    pub async fn claim(&self) -> Result<Vec<(v1::Task, v1::Lease)>> {
        let request = v1::ClaimRequest {
            namespace: NAMESPACE.into(),
            queues: vec![self.name.clone()],
            claim_id: unique_id(),
            max_tasks: 10,
            wait_ms: CLAIM_WAIT_MS,
            lease_ms: LEASE_MS,
            worker: "soak".into(),
            ..Default::default()
        };
        let leased = |claimed: v1::ClaimedTask| {
            let task = claimed.task.context("a claim without its task")?;
            let lease = v1::Lease {
                namespace: NAMESPACE.into(),
                id: task.id.clone(),
                lease_token: claimed.lease_token,
                ..Default::default()
            };
            Ok((task, lease))
        };
        let claimed = self.store.call(request).await.context("claim")?;
        claimed.tasks.into_iter().map(leased).collect()
    }

    /// Returns false if the lease was lost.
    pub async fn complete(&self, lease: v1::Lease) -> Result<bool> {
        let request = v1::CompleteRequest {
            lease: Some(lease),
            ..Default::default()
        };
        Ok(unless_lease_lost(self.store.call(request).await)?.is_some())
    }

    /// Passes claimed tasks to `handle` until the task `id` is in this state, and returns that task.
    pub async fn work_until(
        &self,
        id: &str,
        state: v1::TaskState,
        mut handle: impl AsyncFnMut(v1::Task, v1::Lease) -> Result<()>,
    ) -> Result<v1::Task> {
        let deadline = Instant::now() + STALL_LIMIT;
        loop {
            for (task, lease) in self.claim().await? {
                handle(task, lease).await?;
            }
            let task = self.get(id).await?;
            if task.state() == state {
                return Ok(task);
            }
            ensure!(Instant::now() < deadline, "not {state:?}: {task:?}");
        }
    }
}

/// Any lease can be lost during a fault.
pub fn unless_lease_lost<T>(result: Result<T, CallError>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_lease_lost() => Ok(None),
        result => Ok(Some(result?)),
    }
}
