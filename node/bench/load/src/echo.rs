//! A job whose tasks can be verified from their ids, and the checks of a store against its ledger.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, ensure};
use bytes::Bytes;
use jiff::Timestamp;
use taskstore_api::v1;

use crate::ledger::Ledger;
use crate::queue::Queue;
use crate::work::Job;

/// An endless series of numbered tasks. The payload and the result of each are its id.
pub struct Echo {
    next: AtomicU64,
    lease_ms: u64,
}

impl Echo {
    /// A task whose claim response is lost is redelivered after `lease_ms`.
    pub fn new(lease_ms: u64) -> Echo {
        let next = AtomicU64::new(0);
        Echo { next, lease_ms }
    }
}

impl Job for Echo {
    fn next(&self) -> Vec<v1::NewTask> {
        let id = self.next.fetch_add(1, Ordering::Relaxed).to_string();
        vec![v1::NewTask {
            payload: id.clone().into(),
            id,
            lease_ms: self.lease_ms,
            ..Default::default()
        }]
    }

    fn result(&self, task: &v1::Task) -> Bytes {
        task.payload.clone()
    }
}

/// Checks that the store has everything that was acknowledged before `moment`, and has completed nothing twice.
pub async fn check_until(ledger: &Ledger, queue: &Queue, moment: Timestamp) -> Result<()> {
    compare(ledger, &stored(queue).await?, moment)
}

/// Checks that the store has exactly the acknowledged tasks, and has completed each once.
pub async fn check_finished(ledger: &Ledger, queue: &Queue) -> Result<()> {
    let (stored, stats) = (stored(queue).await?, queue.stats().await?);
    compare(ledger, &stored, Timestamp::MAX)?;
    let seen = ledger.seen();
    for (id, task) in &stored {
        let state = task.state();
        ensure!(state == v1::TaskState::Completed, "{id} ended as {state:?}");
        ensure!(seen.created.contains_key(id), "nobody created {id}");
    }
    ensure!(
        stats.completed_total == stored.len() as u64 && stats.discarded_total == 0,
        "{} tasks were completed {} times, {} discarded",
        stored.len(),
        stats.completed_total,
        stats.discarded_total
    );
    Ok(())
}

fn compare(ledger: &Ledger, stored: &BTreeMap<String, v1::Task>, moment: Timestamp) -> Result<()> {
    ledger.seen().check(stored, moment)?;
    for (id, task) in stored {
        let content = match task.state() {
            v1::TaskState::Completed => &task.result,
            _ => &task.payload,
        };
        ensure!(content == id.as_bytes(), "the content of {task:?} is wrong");
    }
    Ok(())
}

async fn stored(queue: &Queue) -> Result<BTreeMap<String, v1::Task>> {
    let mut stored = BTreeMap::new();
    for task in queue.tasks().await? {
        let id = task.id.clone();
        let is_new = stored.insert(id.clone(), task).is_none();
        ensure!(is_new, "{id} is listed twice");
    }
    Ok(stored)
}
