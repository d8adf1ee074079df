//! A scenario's workload: clients that create, claim and complete tasks in one queue, over gRPC or HTTP.

use std::cell::Cell;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{try_join, try_join_all};
use limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use load::clients::{self, Client, Measured, Step};
use load::queue::Queue;
use taskstore_api::{CallError, Endpoints, TaskStoreClient, v1};
use tonic::Code;
use uuid::Uuid;

use super::Protocol;
use super::http::{Http, HttpQueue};

pub const NAMESPACE: &str = "bench";
/// How long a claim waits. Another client may have taken the task that this one has created.
const CLAIM_WAIT_MS: u64 = 1_000;
/// Concurrent clients in `fill`.
const FILLERS: usize = 4;
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Long, because an overloaded store responds late.
const FILL_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone)]
pub struct Workload {
    pub kind: Kind,
    pub protocol: Protocol,
    pub queue: String,
    pub clients: usize,
    pub batch: usize,
    pub payload_bytes: usize,
    /// Assigned to the clients round-robin.
    pub endpoints: Vec<Endpoints>,
    pub token_file: Option<PathBuf>,
    /// Whether all clients share one `TaskStoreClient` and its connections.
    pub is_shared: bool,
    /// PIDs of the local members.
    pub processes: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Create,
    /// Create, claim and complete. The create is timed.
    Cycle,
    /// Like `Cycle`, but pipelines each complete with the next claim.
    PipelinedCycle,
    /// Claim and complete existing tasks. The claim is timed.
    Claim,
}

impl Workload {
    pub async fn run_for(&self, time: Duration) -> anyhow::Result<Measured> {
        clients::run_for(self.bench_clients()?, time, &self.processes).await
    }

    pub async fn run_around<T>(
        &self,
        before: Duration,
        event: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(Measured, T, Instant)> {
        clients::run_around(self.bench_clients()?, before, event).await
    }

    /// Creates a backlog in maximum-size batches. Returns the number of retries after overload or timeout.
    pub async fn fill(&self, tasks: usize) -> anyhow::Result<u64> {
        let payload = self.payload();
        let batch = (BATCH_BYTES_MAX / self.payload_bytes.max(1)).clamp(1, BATCH_ITEMS_MAX);
        let (left, retries) = (&Cell::new(tasks), &Cell::new(0));
        // Ids make the retries idempotent.
        let task = |_| v1::NewTask {
            id: Uuid::now_v7().to_string(),
            payload: payload.clone(),
            ..Default::default()
        };
        let fill = |mut queue: Queue| async move {
            queue.client = queue.client.with_deadline(FILL_TIMEOUT);
            while left.get() > 0 {
                let count = batch.min(left.get());
                left.set(left.get() - count);
                let tasks: Vec<_> = (0..count).map(task).collect();
                while let Err(error) = queue.create(tasks.clone()).await {
                    let is_retryable = error.downcast_ref().is_some_and(|error: &CallError| {
                        error.code == Code::ResourceExhausted || error.reason() == "OUTCOME_UNKNOWN"
                    });
                    if !is_retryable {
                        return Err(error);
                    }
                    retries.set(retries.get() + 1);
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            Ok(())
        };
        let queues = (0..FILLERS).map(|number| self.queue(number));
        let queues = queues.collect::<anyhow::Result<Vec<_>>>()?;
        try_join_all(queues.into_iter().map(fill)).await?;
        Ok(retries.get())
    }

    fn payload(&self) -> Bytes {
        vec![b'x'; self.payload_bytes].into()
    }

    fn queue(&self, number: usize) -> anyhow::Result<Queue> {
        let client = TaskStoreClient::connect(&self.endpoints[number % self.endpoints.len()])?;
        Ok(Queue {
            client: match &self.token_file {
                Some(file) => client.with_token_file(file),
                None => client,
            },
            namespace: NAMESPACE.to_owned(),
            name: self.queue.clone(),
        })
    }

    pub fn bench_clients(&self) -> anyhow::Result<Vec<impl Client + use<>>> {
        let (shared, payload) = (self.queue(0)?, self.payload());
        let client = |number: usize| {
            let endpoints = &self.endpoints[number % self.endpoints.len()];
            Ok(BenchClient {
                kind: self.kind,
                batch: self.batch,
                payload: payload.clone(),
                pending: Vec::new(),
                transport: match self.protocol {
                    Protocol::Grpc if self.is_shared => Transport::Grpc(shared.clone()),
                    Protocol::Grpc => Transport::Grpc(self.queue(number)?),
                    Protocol::Http => {
                        let token = self.token_file.as_ref().map(fs::read_to_string);
                        let http = Http::new(endpoints, NAMESPACE, token.transpose()?)?;
                        Transport::Http(Box::new(HttpQueue::new(http, &self.queue, &payload)))
                    }
                },
            })
        };
        (0..self.clients).map(client).collect()
    }
}

struct BenchClient {
    kind: Kind,
    batch: usize,
    payload: Bytes,
    /// Tasks that the last step has claimed and the next one completes.
    pending: Vec<v1::ClaimedTask>,
    transport: Transport,
}

enum Transport {
    Grpc(Queue),
    Http(Box<HttpQueue>),
}

impl Client for BenchClient {
    async fn step(&mut self) -> anyhow::Result<Step> {
        let begin = Instant::now();
        if self.kind != Kind::Claim {
            self.create().await?;
        }
        let created = begin.elapsed();
        let request = v1::ClaimRequest {
            max_tasks: self.batch as u32,
            wait_ms: CLAIM_WAIT_MS,
            ..Default::default()
        };
        // Only the first call of a step is timed.
        let timed = || match self.kind {
            Kind::Claim => begin.elapsed(),
            _ => created,
        };
        let (took, tasks) = match (self.kind, &self.transport) {
            (Kind::Create, _) => (created, self.batch as u64),
            (Kind::PipelinedCycle, Transport::Grpc(queue)) => {
                let completed = complete(queue, std::mem::take(&mut self.pending));
                let (tasks, claimed) = try_join(completed, queue.claim(request)).await?;
                self.pending = claimed;
                (created, tasks)
            }
            (_, Transport::Grpc(queue)) => {
                let claimed = queue.claim(request).await?;
                (timed(), complete(queue, claimed).await?)
            }
            (_, Transport::Http(client)) => {
                let claimed = client.claim(&request).await?;
                (timed(), client.complete(&claimed).await?)
            }
        };
        Ok(Step { tasks, took })
    }
}

impl BenchClient {
    async fn create(&self) -> anyhow::Result<()> {
        let task = || v1::NewTask {
            payload: self.payload.clone(),
            ..Default::default()
        };
        match &self.transport {
            Transport::Grpc(queue) => queue.create(vec![task(); self.batch]).await,
            Transport::Http(client) => client.create(self.batch).await,
        }
    }
}

async fn complete(queue: &Queue, claimed: Vec<v1::ClaimedTask>) -> anyhow::Result<u64> {
    let attempts = queue.complete(claimed, |_| Bytes::new()).await?;
    let accepted = attempts.iter().filter(|attempt| attempt.is_accepted);
    Ok(accepted.count() as u64)
}
