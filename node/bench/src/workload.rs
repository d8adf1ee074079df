//! The load of a row: clients that create, claim and complete tasks of one queue, over gRPC or JSON.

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
use super::http::HttpClient;

pub const NAMESPACE: &str = "bench";
/// How long a claim waits. Another client may have taken the task that this one has created.
const CLAIM_WAIT_MS: u64 = 1_000;
/// Clients that fill a store.
const FILLERS: usize = 4;
/// Pause before a refused batch is sent again.
const REFUSED_PAUSE: Duration = Duration::from_millis(50);
/// The deadline of a batch is long, because a store that cannot keep up answers late.
const FILL_PATIENCE: Duration = Duration::from_secs(120);

#[derive(Clone)]
pub struct Load {
    pub kind: Kind,
    pub protocol: Protocol,
    pub queue: String,
    pub clients: usize,
    pub batch: usize,
    pub payload_bytes: usize,
    /// Lists of endpoints. The clients use them in turn.
    pub endpoints: Vec<Endpoints>,
    /// The file with the token that the clients show.
    pub token_file: Option<PathBuf>,
    /// All clients are tasks of one program that share a `TaskStoreClient`, and with it their connections.
    pub is_shared: bool,
    /// The members that were started here.
    pub processes: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Create,
    /// Create, claim and complete. The create is timed.
    Cycle,
    /// Create, then complete the last tasks and claim the next ones together, as workers do. The create is timed.
    CycleTogether,
    /// Claim and complete what is there. The claim is timed.
    Claim,
}

impl Load {
    pub async fn run_for(&self, time: Duration) -> anyhow::Result<Measured> {
        clients::run_for(self.speakers()?, time, &self.processes).await
    }

    pub async fn run_around<T>(
        &self,
        before: Duration,
        event: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(Measured, T, Instant)> {
        clients::run_around(self.speakers()?, before, event).await
    }

    /// Creates tasks that stay pending, in the largest batches that are allowed. Returns how often a batch was sent again,
    /// because the store was too busy or too full for it, or did not say in time what became of it.
    pub async fn fill(&self, tasks: usize) -> anyhow::Result<u64> {
        let payload = self.payload();
        let batch = (BATCH_BYTES_MAX / self.payload_bytes.max(1)).clamp(1, BATCH_ITEMS_MAX);
        let (left, refused) = (&Cell::new(tasks), &Cell::new(0));
        // With its id each task is there once, however often the batch is sent.
        let task = |_| v1::NewTask {
            id: Uuid::now_v7().to_string(),
            payload: payload.clone(),
            ..Default::default()
        };
        let fill = |mut queue: Queue| async move {
            queue.client = queue.client.with_deadline(FILL_PATIENCE);
            while left.get() > 0 {
                let count = batch.min(left.get());
                left.set(left.get() - count);
                let tasks: Vec<_> = (0..count).map(task).collect();
                while let Err(error) = queue.create(tasks.clone()).await {
                    let may_repeat = error.downcast_ref().is_some_and(|error: &CallError| {
                        error.code == Code::ResourceExhausted || error.reason() == "OUTCOME_UNKNOWN"
                    });
                    if !may_repeat {
                        return Err(error);
                    }
                    refused.set(refused.get() + 1);
                    tokio::time::sleep(REFUSED_PAUSE).await;
                }
            }
            Ok(())
        };
        let queues = (0..FILLERS).map(|number| self.queue(number));
        let queues = queues.collect::<anyhow::Result<Vec<_>>>()?;
        try_join_all(queues.into_iter().map(fill)).await?;
        Ok(refused.get())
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

    fn speakers(&self) -> anyhow::Result<Vec<Speaker>> {
        let (shared, payload) = (self.queue(0)?, self.payload());
        let speaker = |number: usize| {
            let endpoints = &self.endpoints[number % self.endpoints.len()];
            Ok(Speaker {
                kind: self.kind,
                batch: self.batch,
                payload: payload.clone(),
                held: Vec::new(),
                wire: match self.protocol {
                    Protocol::Grpc if self.is_shared => Wire::Grpc(shared.clone()),
                    Protocol::Grpc => Wire::Grpc(self.queue(number)?),
                    Protocol::Http => {
                        let token = self.token_file.as_ref().map(fs::read_to_string);
                        let (queue, token) = (&self.queue, token.transpose()?);
                        let client = HttpClient::new(endpoints, queue, &payload, token)?;
                        Wire::Http(Box::new(client))
                    }
                },
            })
        };
        (0..self.clients).map(speaker).collect()
    }
}

struct Speaker {
    kind: Kind,
    batch: usize,
    payload: Bytes,
    /// Tasks that the last step has claimed and the next one completes.
    held: Vec<v1::ClaimedTask>,
    wire: Wire,
}

enum Wire {
    Grpc(Queue),
    Http(Box<HttpClient>),
}

impl Client for Speaker {
    async fn step(&mut self) -> anyhow::Result<Step> {
        let begin = Instant::now();
        if self.kind != Kind::Claim {
            self.create().await?;
        }
        let created = begin.elapsed();
        let wanted = v1::ClaimRequest {
            tasks_max: self.batch as u32,
            wait_ms: CLAIM_WAIT_MS,
            ..Default::default()
        };
        // Only the first call of a step is timed.
        let timed = || match self.kind {
            Kind::Claim => begin.elapsed(),
            _ => created,
        };
        let (took, tasks) = match (self.kind, &self.wire) {
            (Kind::Create, _) => (created, self.batch as u64),
            (Kind::CycleTogether, Wire::Grpc(queue)) => {
                let completed = complete(queue, std::mem::take(&mut self.held));
                let (tasks, claimed) = try_join(completed, queue.claim(wanted)).await?;
                self.held = claimed;
                (created, tasks)
            }
            (_, Wire::Grpc(queue)) => {
                let claimed = queue.claim(wanted).await?;
                (timed(), complete(queue, claimed).await?)
            }
            (_, Wire::Http(client)) => {
                let claimed = client.claim(&wanted).await?;
                (timed(), client.complete(&claimed).await?)
            }
        };
        Ok(Step { tasks, took })
    }
}

impl Speaker {
    async fn create(&self) -> anyhow::Result<()> {
        let task = || v1::NewTask {
            payload: self.payload.clone(),
            ..Default::default()
        };
        match &self.wire {
            Wire::Grpc(queue) => queue.create(vec![task(); self.batch]).await,
            Wire::Http(client) => client.create(self.batch).await,
        }
    }
}

/// Returns how many tasks were completed.
async fn complete(queue: &Queue, claimed: Vec<v1::ClaimedTask>) -> anyhow::Result<u64> {
    let attempts = queue.complete(claimed, |_| Bytes::new()).await?;
    let accepted = attempts.iter().filter(|attempt| attempt.is_accepted);
    Ok(accepted.count() as u64)
}
