//! Coordination between processes: leases, progress and canary results.

use std::cmp::Reverse;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::{Lock, Record};

use super::error::{Result, done};
use super::store::Store;
use super::table::Table;

/// Failover time after a process crashes.
const LEASE: Duration = Duration::from_secs(10);
/// How many runs are kept for each canary.
const RUNS: i64 = 100;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub at_ms: u64,
    pub has_passed: bool,
}

impl Store {
    /// Leases: the value is the phase that the work has reached, or `None`.
    pub fn leases(&self) -> Table<Option<String>> {
        self.table("leases", None)
    }

    /// Takes the lease on a piece of work, unless another process has it. `release` ends it.
    pub async fn lease(&self, scope: &str, process: &str) -> Result<Option<Lock>> {
        let key = self.leases().key(scope);
        let lock = self.records.try_lock(&key, process, LEASE, Duration::ZERO);
        Ok(lock.await?)
    }

    /// Saves the phase for the next holder. Fails if the lease is lost.
    pub async fn note_phase(&self, scope: &str, lock: &Lock, phase: &str) -> Result<()> {
        let write = self.records.write().if_locked(lock);
        done(
            write
                .put(&self.leases().key(scope), phase)
                .try_send()
                .await?,
        )
    }

    /// The version of the settings that a node has, by `index/node`.
    pub fn settings(&self) -> Table<u64> {
        self.table("settings", None)
    }

    /// How many changes of an index a sink has received, by `sink/index`.
    pub fn cursors(&self) -> Table<u64> {
        self.table("cursors", None)
    }

    /// Raises a version or cursor, ignoring lower values, and returns the current value.
    pub async fn raise(&self, table: Table<u64>, id: &str, to: u64) -> Result<u64> {
        let greatest = |now: Option<u64>| now.unwrap_or(0).max(to);
        let raised = self.records.update(&table.key(id), greatest).await?;
        Ok(raised.value)
    }

    /// A ring buffer of runs per canary, by `canary/slot`.
    pub fn runs(&self) -> Table<Run> {
        self.table("canary-runs", None)
    }

    /// Overwrites the oldest run.
    pub async fn insert_run(&self, canary: &str, run: &Run) -> Result<()> {
        let count = format!("canary-run-counts/{canary}");
        let slot = self.records.add(&count, 1).await? % RUNS;
        self.runs().upsert(&format!("{canary}/{slot}"), run).await
    }

    /// Returns the newest runs first.
    pub async fn newest_runs(&self, canary: &str, limit: usize) -> Result<Vec<Record<Run>>> {
        let mut runs = self.runs().list(&format!("{canary}/")).await?;
        runs.sort_by_key(|run| Reverse(run.revision));
        runs.truncate(limit);
        Ok(runs)
    }
}
