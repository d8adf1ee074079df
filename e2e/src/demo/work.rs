//! The demo's tasks, one per package, and their stored results.

use super::index::{self, Finding, Totals};
use anyhow::{Context, Result, ensure};
use load::queue::Queue;
use load::work::{Job, Pace};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use taskstore_api::{TaskStoreClient, v1};

const BATCH: usize = 50;
/// Limits the payload bytes of one batch of creates. The store accepts three times as much.
const BATCH_BYTES: usize = 1 << 20;
/// Producers stay a little ahead of the workers, so that both are busy when something is killed.
pub const PACE: Pace = Pace {
    producer_rest: Duration::ZERO,
    worker_rest: Duration::ZERO,
    claim_tasks: BATCH as u32,
    backlog: 4_000,
};
/// The deadline outlasts any failure that the demo causes, so that every call succeeds in the end.
const CALL_DEADLINE: Duration = Duration::from_secs(120);

pub fn queue(client: TaskStoreClient) -> Queue {
    Queue {
        client: client.with_deadline(CALL_DEADLINE),
        namespace: "debian".to_owned(),
        name: "packages".to_owned(),
    }
}

/// The packages to read. Their tasks are numbered from 1.
pub struct Packages {
    stanzas: Vec<String>,
    /// How many stanzas producers have taken.
    taken: Mutex<usize>,
}

impl Packages {
    pub fn new(stanzas: Vec<String>) -> Self {
        Self {
            stanzas,
            taken: Mutex::default(),
        }
    }
}

impl Job for Packages {
    fn next(&self) -> Vec<v1::NewTask> {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = 0;
        let left = self.stanzas[*taken..].iter().take(BATCH).enumerate();
        let fits = left.take_while(|(offset, stanza)| {
            bytes += stanza.len();
            *offset == 0 || bytes <= BATCH_BYTES
        });
        let task = |(offset, stanza): (usize, &String)| v1::NewTask {
            id: (*taken + offset + 1).to_string(),
            kind: "package".to_owned(),
            payload: stanza.clone().into(),
            content_type: "text/plain".to_owned(),
            ..Default::default()
        };
        let tasks: Vec<_> = fits.map(task).collect();
        *taken += tasks.len();
        tasks
    }

    fn result(&self, task: &v1::Task) -> bytes::Bytes {
        let finding = index::read(&String::from_utf8_lossy(&task.payload));
        let json = serde_json::to_vec(&finding);
        json.expect("a finding is serializable").into()
    }
}

#[derive(Debug, Default)]
pub struct Results {
    /// Tasks with a result.
    pub completed: u64,
    pub totals: Totals,
    pub lease_expirations: u64,
    pub stats: v1::QueueStatsResponse,
}

/// Reads all results back.
pub async fn results(queue: &Queue) -> Result<Results> {
    let mut results = Results {
        stats: queue.stats().await?,
        ..Results::default()
    };
    let mut seen = BTreeSet::new();
    let mut tasks = queue.tasks().await?;
    tasks.retain(|task| task.state() == v1::TaskState::Completed);
    for task in tasks {
        let number = task.id.parse();
        let number = number.with_context(|| format!("a foreign task: {}", task.id))?;
        ensure!(seen.insert(number), "task {number} is listed twice");
        let finding: Finding = serde_json::from_slice(&task.result)
            .with_context(|| format!("the result of task {number}"))?;
        results.totals.add(number, &finding);
        results.completed += 1;
        results.lease_expirations += u64::from(task.lease_expirations);
    }
    Ok(results)
}
