//! Streams of tasks from a producer to competing workers.
//!
//! A stream runs in rounds. Each has its own ledger, which is compared with the store and then dropped, so that
//! memory stays bounded. The queue's totals cover all earlier rounds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use load::ledger::{Call, Ledger};
use load::work::{Job, Pace, Work};
use taskstore_api::{CallError, v1};
use tokio::time::timeout;

use super::queue::{LEASE_MS, Queue};
use super::{Workload, now_ms};
use crate::journal::Counter;
use crate::store::{NAMESPACE, is_transient};
use crate::verdict::check_total;
use crate::verdict::ledger::{self, compare};
use crate::wait::STALL_LIMIT;

const WORKERS: usize = 3;
const GROUPS: usize = 4;

pub struct Stream {
    queue: &'static str,
    is_fifo: bool,
    round_tasks: usize,
    batch: usize,
    payload_bytes: usize,
    /// Pause after each create.
    interval: Duration,
    /// No task is claimed until this long after the start of its round.
    delay_ms: u64,
    /// Pause after each round.
    rest: Duration,
}

pub const SMALL: Stream = Stream {
    queue: "small",
    is_fifo: false,
    round_tasks: 400,
    batch: 20,
    payload_bytes: 512,
    interval: Duration::from_millis(200),
    delay_ms: 0,
    rest: Duration::ZERO,
};

pub const FIFO: Stream = Stream {
    queue: "fifo",
    is_fifo: true,
    round_tasks: 96,
    // Several tasks of each group, so that workers could overtake each other.
    batch: 3 * GROUPS,
    interval: Duration::from_millis(500),
    ..SMALL
};

/// A round holds 44 MiB at once, which is more than a member keeps in memory.
pub const LARGE: Stream = Stream {
    queue: "large",
    is_fifo: false,
    round_tasks: 88,
    batch: 1,
    payload_bytes: 512 << 10,
    interval: Duration::from_millis(20),
    delay_ms: 15_000,
    rest: Duration::from_secs(50),
};

pub async fn run(workload: Workload<'_>, stream: &'static Stream) -> Result<()> {
    let Workload { store, journal, .. } = workload;
    let queue = Queue::new(store, stream.queue);
    // Retention by count keeps a round until its comparison, however long that takes.
    let settings = v1::QueueSettings {
        ordered: stream.is_fifo,
        backoff_max_ms: 1_000,
        retention_count: stream.round_tasks as u64,
        ..Default::default()
    };
    queue.set(settings).await?;
    for number in 1.. {
        let round = Arc::new(Round::new(stream, number));
        let ledger = run_round(&queue, &round).await?;
        let (total, stats) = (number * stream.round_tasks as u64, queue.stats().await?);
        check_total("created_total", stats.created_total, total)?;
        check_total("completed_total", stats.completed_total, total)?;

        journal.count(Counter::Tasks, stream.round_tasks as u64);
        if stream.is_fifo {
            journal.count(Counter::FifoTasks, stream.round_tasks as u64);
        }
        // The occasional large payloads would dominate the percentile.
        if stream.payload_bytes == SMALL.payload_bytes {
            let mut latencies = journal.latencies_us.borrow_mut();
            latencies.add(ledger.take_latencies_us(Call::Create))?;
        }
        if !workload.rest(stream.rest).await {
            break;
        }
    }
    Ok(())
}

/// Creates and completes the round's tasks, and compares them with the ledger.
async fn run_round(queue: &Queue<'_>, round: &Arc<Round>) -> Result<Arc<Ledger>> {
    let pace = Pace {
        producer_rest: round.stream.interval,
        worker_rest: Duration::from_millis(50),
        claim_tasks: round.stream.batch as u32,
        backlog: round.stream.round_tasks,
    };
    let client = queue.for_load();
    let workers = vec![client.clone(); WORKERS];
    let mut work = Work::start(round.clone(), pace, vec![client], workers);
    let ended = until_done(&mut work).await;
    work.stop().await;

    // The comparison comes first, because a lost task also stalls the round.
    let request = v1::ListRequest {
        namespace: NAMESPACE.into(),
        queue: queue.name.clone(),
        labels: vec![round.label.clone()],
        page_size: v1::bounds::LIST_PAGE_SIZE_MAX as u32,
        view: v1::View::Full.into(),
        ..Default::default()
    };
    let mut stored = Vec::new();
    let read = |page: v1::ListResponse| stored.extend(page.tasks);
    queue.store.client().pages(request, read).await?;
    compare(
        &work.ledger.seen(),
        &round.tasks,
        stored,
        round.stream.is_fifo,
    )?;
    ended.map(|()| work.ledger)
}

async fn until_done(work: &mut Work) -> Result<()> {
    loop {
        let before = *work.ledger.progress.borrow();
        match timeout(STALL_LIMIT, work.done()).await {
            Ok(ended) => return ended,
            Err(_) if *work.ledger.progress.borrow() == before => bail!("stalled at {before:?}"),
            Err(_) => {}
        }
    }
}

struct Round {
    stream: &'static Stream,
    label: String,
    tasks: Vec<v1::NewTask>,
    batches_sent: AtomicUsize,
}

impl Round {
    fn new(stream: &'static Stream, number: u64) -> Round {
        let label = format!("round={number}");
        let mut noise = vec![0; stream.payload_bytes + stream.round_tasks];
        fastrand::Rng::with_seed(number).fill(&mut noise);
        let noise = Bytes::from(noise);
        let not_before_ms = match stream.delay_ms {
            0 => 0,
            delay_ms => now_ms() + delay_ms,
        };
        let task = |index: usize| v1::NewTask {
            id: format!("{}-{number}-{index}", stream.queue),
            // Payloads differ, but share their memory.
            payload: noise.slice(index..index + stream.payload_bytes),
            group: format!("group-{}", index % GROUPS),
            priority: if stream.is_fifo { 0 } else { index as u32 % 3 },
            labels: vec![label.clone()],
            lease_ms: LEASE_MS,
            max_attempts: 1_000,
            not_before_ms,
            ..Default::default()
        };
        Round {
            stream,
            tasks: (0..stream.round_tasks).map(task).collect(),
            label,
            batches_sent: AtomicUsize::new(0),
        }
    }
}

impl Job for Round {
    fn next(&self) -> Vec<v1::NewTask> {
        let sent = self.batches_sent.fetch_add(1, Ordering::Relaxed);
        let batch = self.tasks.chunks(self.stream.batch).nth(sent);
        batch.unwrap_or_default().to_vec()
    }

    fn result(&self, task: &v1::Task) -> Bytes {
        ledger::result(task)
    }

    fn retries(&self, error: &anyhow::Error) -> bool {
        error.downcast_ref::<CallError>().is_some_and(is_transient)
    }
}
