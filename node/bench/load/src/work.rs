//! Producers and workers for one queue, which keep going through store failures.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use taskstore_api::v1;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::ledger::{Call, Ledger};
use crate::queue::Queue;

const CLAIM_WAIT_MS: u64 = 1_000;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The tasks to create, and their results.
pub trait Job: Send + Sync + 'static {
    /// Returns the tasks for the next create, or none when the job is done.
    fn next(&self) -> Vec<v1::NewTask>;

    fn result(&self, task: &v1::Task) -> Bytes;

    /// Whether a producer resends a create that failed with this error. Otherwise the error ends the work.
    fn retries(&self, _error: &anyhow::Error) -> bool {
        false
    }
}

#[derive(Clone, Copy)]
pub struct Pace {
    /// Pause of a producer after each create.
    pub producer_rest: Duration,
    /// Pause of a worker after it has completed a claim.
    pub worker_rest: Duration,
    pub claim_tasks: u32,
    /// Producers block while this many tasks are unfinished.
    pub backlog: usize,
}

pub struct Work {
    pub ledger: Arc<Ledger>,
    stopping: watch::Sender<bool>,
    tasks: JoinSet<Result<()>>,
}

impl Work {
    /// Starts one producer or worker per `Queue`, each with its own client.
    pub fn start(
        job: Arc<dyn Job>,
        pace: Pace,
        producers: Vec<Queue>,
        workers: Vec<Queue>,
    ) -> Work {
        let ledger = Arc::new(Ledger::new(producers.len()));
        let stopping = watch::Sender::new(false);
        let mut tasks = JoinSet::new();
        for queue in producers {
            let (job, ledger, stopping) = (job.clone(), ledger.clone(), stopping.subscribe());
            tasks.spawn(produce(job, pace, queue, ledger, stopping));
        }
        for (number, queue) in workers.into_iter().enumerate() {
            let name = format!("worker-{}", number + 1);
            tasks.spawn(work(job.clone(), pace, queue, ledger.clone(), name));
        }
        Work {
            ledger,
            stopping,
            tasks,
        }
    }

    /// Returns once there is nothing left to create and every task is completed.
    pub async fn done(&mut self) -> Result<()> {
        while let Some(end) = self.tasks.join_next().await {
            end??;
        }
        Ok(())
    }

    /// Waits until this many more tasks are completed.
    pub async fn advance(&mut self, tasks: usize, limit: Duration) -> Result<()> {
        let mut progress = self.ledger.progress.subscribe();
        let wanted = progress.borrow().completed + tasks;
        let advanced = progress.wait_for(|now| now.completed >= wanted);
        tokio::select! {
            advanced = tokio::time::timeout(limit, advanced) => advanced.map(drop).context("the work is stuck"),
            ended = self.done() => bail!("the work has ended: {ended:?}"),
        }
    }

    /// Stops the producers and waits until the workers have drained the queue.
    pub async fn finish(&mut self) -> Result<()> {
        self.stopping.send_replace(true);
        self.done().await
    }

    /// Aborts all producers and workers.
    pub async fn stop(&mut self) {
        self.tasks.shutdown().await;
    }
}

async fn produce(
    job: Arc<dyn Job>,
    pace: Pace,
    queue: Queue,
    ledger: Arc<Ledger>,
    mut stopping: watch::Receiver<bool>,
) -> Result<()> {
    let mut progress = ledger.progress.subscribe();
    while !*stopping.borrow() {
        let tasks = job.next();
        if tasks.is_empty() {
            break;
        }
        let below_backlog =
            progress.wait_for(|now| now.created < now.completed.saturating_add(pace.backlog));
        drop(below_backlog.await?);
        let ids = tasks.iter().map(|task| task.id.clone()).collect();
        let began = Instant::now();
        while let Err(error) = queue.create(tasks.clone()).await {
            if !job.retries(&error) {
                return Err(error);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        ledger.record_latency(Call::Create, began);
        ledger.created(ids);
        let _ = tokio::time::timeout(pace.producer_rest, stopping.wait_for(|ends| *ends)).await;
    }
    ledger.progress.send_modify(|now| now.producers -= 1);
    Ok(())
}

async fn work(
    job: Arc<dyn Job>,
    pace: Pace,
    queue: Queue,
    ledger: Arc<Ledger>,
    name: String,
) -> Result<()> {
    let mut progress = ledger.progress.subscribe();
    loop {
        let claim = v1::ClaimRequest {
            max_tasks: pace.claim_tasks,
            wait_ms: CLAIM_WAIT_MS,
            worker: name.clone(),
            ..Default::default()
        };
        let began = Instant::now();
        let claimed = tokio::select! {
            claimed = queue.claim(claim) => claimed?,
            _ = progress.wait_for(|now| now.producers == 0 && now.created == now.completed) => return Ok(()),
        };
        ledger.record_latency(Call::Claim, began);
        if claimed.is_empty() {
            continue;
        }
        let began = Instant::now();
        let attempts = queue.complete(claimed, |task| job.result(task)).await?;
        ledger.record_latency(Call::Complete, began);
        ledger.attempted(attempts);
        tokio::time::sleep(pace.worker_rest).await;
    }
}
