//! A client for one queue.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use taskstore_api::{TaskStoreClient, v1};

const LEASE_LOST: &str = "LEASE_LOST";

#[derive(Debug, Clone)]
pub struct Queue {
    pub client: TaskStoreClient,
    pub namespace: String,
    pub name: String,
}

/// The outcome of completing one task.
#[derive(Debug)]
pub struct Attempt {
    pub id: String,
    pub lease_token: u64,
    /// False if the lease was lost.
    pub is_accepted: bool,
}

impl Queue {
    /// Uses the batch call only for more than one task.
    pub async fn create(&self, mut tasks: Vec<v1::NewTask>) -> Result<()> {
        let (namespace, queue) = (self.namespace.clone(), self.name.clone());
        if tasks.len() == 1 {
            let request = v1::CreateRequest {
                namespace,
                queue,
                task: tasks.pop(),
            };
            self.client.create(request).await.context("create")?;
            return Ok(());
        }
        let count = tasks.len();
        let request = v1::CreateBatchRequest {
            namespace,
            queue,
            tasks,
        };
        let response = self.client.create_batch(request).await.context("create")?;
        let results = response.results.len();
        ensure!(results == count, "{count} creates got {results} results");
        Ok(())
    }

    /// Fills in the request's namespace and queue.
    pub async fn claim(&self, request: v1::ClaimRequest) -> Result<Vec<v1::ClaimedTask>> {
        let request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: vec![self.name.clone()],
            ..request
        };
        Ok(self.client.claim(request).await.context("claim")?.tasks)
    }

    /// Uses the batch call only for more than one task.
    pub async fn complete(
        &self,
        claimed: Vec<v1::ClaimedTask>,
        result: impl Fn(&v1::Task) -> Bytes,
    ) -> Result<Vec<Attempt>> {
        let mut attempts = Vec::with_capacity(claimed.len());
        let mut completes = Vec::with_capacity(claimed.len());
        for claimed in claimed {
            let lease_token = claimed.lease_token;
            let task = claimed.task.context("a claim without its task")?;
            completes.push(v1::CompleteRequest {
                result: result(&task),
                lease: Some(v1::Lease {
                    namespace: self.namespace.clone(),
                    id: task.id.clone(),
                    lease_token,
                    ..Default::default()
                }),
            });
            attempts.push(Attempt {
                id: task.id,
                lease_token,
                is_accepted: true,
            });
        }
        if let [attempt] = &mut attempts[..] {
            match self.client.complete(completes.remove(0)).await {
                Err(error) if error.reason() == LEASE_LOST => attempt.is_accepted = false,
                response => drop(response.context("complete")?),
            }
        } else if !completes.is_empty() {
            self.complete_batch(completes, &mut attempts).await?;
        }
        Ok(attempts)
    }

    async fn complete_batch(
        &self,
        completes: Vec<v1::CompleteRequest>,
        attempts: &mut [Attempt],
    ) -> Result<()> {
        let settle = |complete| v1::Settle {
            action: Some(v1::settle::Action::Complete(complete)),
        };
        let settles = completes.into_iter().map(settle).collect();
        let request = v1::SettleBatchRequest { settles };
        let response = self.client.settle_batch(request).await;
        let results = response.context("complete")?.results;
        ensure!(
            results.len() == attempts.len(),
            "{} settles got {} results",
            attempts.len(),
            results.len()
        );
        for (attempt, item) in attempts.iter_mut().zip(results) {
            match item.result {
                Some(v1::settle_result::Result::Settled(_)) => {}
                Some(v1::settle_result::Result::Error(error)) if error.reason == LEASE_LOST => {
                    attempt.is_accepted = false;
                }
                other => bail!("{} could not be completed: {other:?}", attempt.id),
            }
        }
        Ok(())
    }

    pub async fn tasks(&self) -> Result<Vec<v1::Task>> {
        let request = v1::ListRequest {
            namespace: self.namespace.clone(),
            queue: self.name.clone(),
            page_size: v1::bounds::LIST_PAGE_SIZE_MAX as u32,
            view: v1::View::Full.into(),
            ..Default::default()
        };
        let mut tasks = Vec::new();
        let read = |page: v1::ListResponse| tasks.extend(page.tasks);
        self.client.pages(request, read).await.context("list")?;
        Ok(tasks)
    }

    pub async fn stats(&self) -> Result<v1::QueueStatsResponse> {
        let request = v1::QueueStatsRequest {
            namespace: self.namespace.clone(),
            queue: self.name.clone(),
            ..Default::default()
        };
        self.client
            .queue_stats(request)
            .await
            .context("queue stats")
    }
}
