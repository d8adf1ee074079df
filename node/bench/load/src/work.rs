//! Producers and workers of one queue, which go on through whatever happens to the store.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use taskstore_api::v1;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::ledger::{Call, Ledger};
use crate::queue::Queue;

/// How long a claim waits for tasks.
const CLAIM_WAIT_MS: u64 = 1_000;

/// The tasks to create, and their results.
pub trait Job: Send + Sync + 'static {
    /// Returns the tasks of the next create. None are left once it returns no task.
    fn next(&self) -> Vec<v1::NewTask>;

    fn result(&self, task: &v1::Task) -> Bytes;
}

#[derive(Clone, Copy)]
pub struct Pace {
    /// Pause of a producer after each create.
    pub producer_rest: Duration,
    /// Pause of a worker after it has completed a claim.
    pub worker_rest: Duration,
    pub claim_tasks: u32,
    /// Producers wait while more tasks than this are not completed.
    pub backlog: usize,
}

pub struct Work {
    pub ledger: Arc<Ledger>,
    ending: watch::Sender<bool>,
    hands: JoinSet<Result<()>>,
}

impl Work {
    /// Starts a producer and a worker with each of these queues, which have clients of their own.
    pub fn start(
        job: Arc<dyn Job>,
        pace: Pace,
        producers: Vec<Queue>,
        workers: Vec<Queue>,
    ) -> Work {
        let ledger = Arc::new(Ledger::new(producers.len()));
        let ending = watch::Sender::new(false);
        let mut hands = JoinSet::new();
        for queue in producers {
            let (job, ledger, ending) = (job.clone(), ledger.clone(), ending.subscribe());
            hands.spawn(produce(job, pace, queue, ledger, ending));
        }
        for (number, queue) in workers.into_iter().enumerate() {
            let name = format!("worker-{}", number + 1);
            hands.spawn(work(job.clone(), pace, queue, ledger.clone(), name));
        }
        Work {
            ledger,
            ending,
            hands,
        }
    }

    /// Returns once there is nothing left to create and every task is completed.
    pub async fn done(&mut self) -> Result<()> {
        while let Some(end) = self.hands.join_next().await {
            end??;
        }
        Ok(())
    }

    /// Lets the producers stop, and the workers complete what is there.
    pub async fn finish(&mut self) -> Result<()> {
        self.ending.send_replace(true);
        self.done().await
    }

    /// Stops at once.
    pub async fn stop(&mut self) {
        self.hands.shutdown().await;
    }
}

async fn produce(
    job: Arc<dyn Job>,
    pace: Pace,
    queue: Queue,
    ledger: Arc<Ledger>,
    mut ending: watch::Receiver<bool>,
) -> Result<()> {
    let mut progress = ledger.progress.subscribe();
    while !*ending.borrow() {
        let tasks = job.next();
        if tasks.is_empty() {
            break;
        }
        let has_room =
            progress.wait_for(|now| now.created < now.completed.saturating_add(pace.backlog));
        drop(has_room.await?);
        let ids = tasks.iter().map(|task| task.id.clone()).collect();
        let began = Instant::now();
        queue.create(tasks).await?;
        ledger.answered(Call::Create, began);
        ledger.created(ids);
        let _ = tokio::time::timeout(pace.producer_rest, ending.wait_for(|ends| *ends)).await;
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
            tasks_max: pace.claim_tasks,
            wait_ms: CLAIM_WAIT_MS,
            worker: name.clone(),
            ..Default::default()
        };
        let began = Instant::now();
        let claimed = tokio::select! {
            claimed = queue.claim(claim) => claimed?,
            _ = progress.wait_for(|now| now.producers == 0 && now.created == now.completed) => return Ok(()),
        };
        ledger.answered(Call::Claim, began);
        if claimed.is_empty() {
            continue;
        }
        let began = Instant::now();
        let attempts = queue.complete(claimed, |task| job.result(task)).await?;
        ledger.answered(Call::Complete, began);
        ledger.attempted(attempts);
        tokio::time::sleep(pace.worker_rest).await;
    }
}
