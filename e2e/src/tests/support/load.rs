//! Background load for a test, and its final check: no acknowledged task is lost, and none is settled twice.

use anyhow::{Context, Result};
use jiff::Timestamp;
use load::echo::{self, Echo};
use load::ledger::Call;
use load::queue::Queue;
use load::work::{Pace, Work};
use std::sync::Arc;
use std::time::Duration;
use taskstore_api::{Endpoints, TaskStoreClient};
use tokio::time::timeout;

use crate::cluster::store::Store;

const PRODUCERS: usize = 3;
const WORKERS: usize = 2;
/// One more client does the final check.
const CLIENTS: usize = PRODUCERS + WORKERS + 1;
/// The load is light, because tests share a small machine: about one task every 10 ms. Workers pause between claims so
/// that they get batches, instead of costing three writes per task.
const PACE: Pace = Pace {
    producer_rest: Duration::from_millis(25),
    worker_rest: Duration::from_millis(100),
    claim_tasks: 50,
    backlog: usize::MAX,
};
const QUEUE: &str = "load";
/// Short, so that tasks whose claim response was lost are redelivered within the test.
const LEASE_MS: u64 = 10_000;
/// Outlasts any fault that a test injects. A call that times out fails the test.
const CALL_DEADLINE: Duration = Duration::from_secs(90);
/// Applies to each task, because throughput depends on what else the machine runs.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);
/// Time for in-flight calls and the remaining tasks to finish.
const FINISH_TIMEOUT: Duration = Duration::from_secs(180);

/// Producers and workers that run on a store.
pub struct Load {
    work: Work,
    queue: Queue,
}

/// The record of a finished load, which can be checked again, for example after a deletion.
pub struct Ledger {
    ledger: Arc<load::ledger::Ledger>,
    namespace: String,
}

impl Load {
    /// Starts the load and waits for the first acknowledged task. `namespace` is a store namespace, which separates the
    /// loads of one test.
    pub async fn start(store: &Store, namespace: &str) -> Result<Self> {
        Self::start_at(store, &store.endpoints().await?, namespace).await
    }

    /// Runs a load until this many tasks are acknowledged, and checks its results.
    pub async fn check_serves(store: &Store, namespace: &str, tasks: usize) -> Result<()> {
        let load = Self::start(store, namespace).await?;
        load.await_creates(tasks).await?;
        load.finish().await.map(drop)
    }

    /// Like `start`, for addresses that may also belong to other stores with the same token.
    pub async fn start_at(store: &Store, endpoints: &Endpoints, namespace: &str) -> Result<Self> {
        let mut clients = Vec::new();
        for _ in 0..CLIENTS {
            clients.push(store.client_at(endpoints).await?);
        }
        let clients = clients.into_iter();
        let queues = clients.map(|client| queue(client.with_deadline(CALL_DEADLINE), namespace));
        let mut queues: Vec<Queue> = queues.collect();
        let workers = queues.split_off(PRODUCERS + 1);
        let queue = queues.remove(0);
        let work = Work::start(Arc::new(Echo::new(LEASE_MS)), PACE, queues, workers);
        let load = Self { work, queue };
        load.await_creates(1).await.context("the first task")?;
        Ok(load)
    }

    /// Returns the longest time between two acknowledged writes since the last call of this function.
    pub fn take_gap_ms(&self) -> f64 {
        self.work.ledger.take_gap().as_secs_f64() * 1e3
    }

    /// Returns the 99.9th percentile of the times that creates took since the last call of this function.
    pub fn take_p999_ms(&self) -> f64 {
        let latencies = self.work.ledger.take_latencies_us(Call::Create);
        latencies.value_at_quantile(0.999) as f64 / 1e3
    }

    /// Waits until this many more tasks are acknowledged.
    pub async fn await_creates(&self, tasks: usize) -> Result<()> {
        let mut progress = self.work.ledger.progress.subscribe();
        let before = progress.borrow().created;
        for done in 0..tasks {
            let next = progress.wait_for(|now| now.created > before + done);
            let stalled = || format!("the store stopped accepting tasks after {done} of {tasks}");
            timeout(STALL_TIMEOUT, next).await.with_context(stalled)??;
        }
        Ok(())
    }

    /// Stops the load at once, without the final check, because the store is gone.
    pub async fn stop(mut self) -> Ledger {
        self.work.stop().await;
        self.ledger()
    }

    /// Stops creating, lets the workers finish, and checks everything that was acknowledged.
    pub async fn finish(mut self) -> Result<Ledger> {
        let finish = timeout(FINISH_TIMEOUT, self.work.finish()).await;
        finish.context("some tasks were never claimed")??;
        let ledger = self.ledger();
        ledger.check(&self.queue.client).await?;
        Ok(ledger)
    }

    fn ledger(&self) -> Ledger {
        Ledger {
            ledger: self.work.ledger.clone(),
            namespace: self.queue.namespace.clone(),
        }
    }
}

fn queue(client: TaskStoreClient, namespace: &str) -> Queue {
    Queue {
        client,
        namespace: namespace.to_owned(),
        name: QUEUE.to_owned(),
    }
}

impl Ledger {
    /// Returns how many tasks the store acknowledged.
    pub fn tasks(&self) -> usize {
        self.ledger.seen().created.len()
    }

    /// Returns when the store acknowledged the last task.
    pub fn last_created(&self) -> Option<Timestamp> {
        self.ledger.seen().created.values().max().copied()
    }

    /// Checks that a store restored to `moment` has everything that was acknowledged before it.
    pub async fn check_until(&self, client: &TaskStoreClient, moment: Timestamp) -> Result<()> {
        let queue = queue(client.clone(), &self.namespace);
        echo::check_until(&self.ledger, &queue, moment).await
    }

    /// Reads all tasks back and compares them with what was acknowledged.
    pub async fn check(&self, client: &TaskStoreClient) -> Result<()> {
        echo::check_finished(&self.ledger, &queue(client.clone(), &self.namespace)).await
    }
}
