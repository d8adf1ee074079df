//! Backups and log shipping under load: their cost to writers, the RPO, and the duration of a backup, a restore test
//! and a restore compared with a plain copy.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cluster::Bucket;
use tokio::process::Command;

use super::{BACKGROUND_CLIENTS, Runner, WARM_UP};
use crate::disk::files;
use crate::report::Report;
use crate::scrape::{gauge_during, heartbeats_missed};
use crate::usage;
use crate::workload::Kind;

const UNSHIPPED: &str = "taskstore_log_unshipped_milliseconds";

impl Runner {
    pub(super) async fn backup(&mut self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let fdatasync_per_second = self.begin_scenario()?;
        let time = Duration::from_secs(self.options.seconds);
        let pending = self.load(Kind::Create, 1, 1).await?;
        // Use the most clients, because spare capacity would hide the cost of a backup.
        let clients = self.options.clients.iter().copied().max();
        let clients = clients.unwrap_or(BACKGROUND_CLIENTS);
        let creates = self.load(Kind::Create, clients, 1).await?;
        let tasks = self.options.tasks;
        pending.fill(tasks).await?;
        usage::wait_idle(store).await?;
        let parent = self.options.bucket_dir.as_deref().unwrap_or(self.dir());
        fs::create_dir_all(parent)?;
        let bucket = &Bucket::new_in(parent)?;

        let mut report = Report::new("backup", self.print);
        report.add("tasks", tasks);
        report.add("payload_bytes", self.options.payload_bytes);
        report.add("fdatasync_per_second", fdatasync_per_second);

        let follower = store.follower().await?;
        usage::reset_peak_memory(store);
        let idle = usage::memory(store, follower)?.resident_bytes;
        let begin = Instant::now();
        store.back_up(follower, bucket.backup("quiet")).await?;
        report.add("backup_seconds", begin.elapsed().as_secs_f64());
        let peak = usage::memory(store, follower)?.resident_bytes_max;
        report.add("backup_memory_bytes", peak.saturating_sub(idle));

        report.add("backup_bytes", bytes(bucket)?);
        report.add(
            "copy_seconds",
            time_copy(&bucket.path(), &self.dir().join("copy"))?,
        );
        let begin = Instant::now();
        run_on_bucket(&["backup", "test-restore"], bucket).await?;
        report.add("drill_seconds", begin.elapsed().as_secs_f64());
        report.add("restore_seconds", self.restore(bucket).await?);

        let term = async || anyhow::Ok(store.raft(store.leader().await?).await?.term);
        let first_term = term().await?;
        let before = creates.run_for(time).await?;
        let missed = heartbeats_missed(store).await?;
        let busy = store.back_up(follower, bucket.backup("busy"));
        let (during, _, from) = creates.run_around(WARM_UP, busy).await?;
        let missed = heartbeats_missed(store).await? - missed;
        let after = creates.run_for(time).await?;
        let per_second = (before.per_second() + after.per_second()) / 2.0;
        let ratio = during.steps_per_second(from, during.ended) / per_second;
        report.add("creates_per_second", per_second);
        report.add("creates_during_backup_ratio", ratio);
        report.add("heartbeats_missed", missed);

        store.ship_committed(follower, bucket).await?;
        let shipped_before = bytes(bucket)?;
        let work = creates.run_for(time);
        // A disaster would lose the writes that are not shipped yet.
        let (shipped, unshipped_ms_max) = gauge_during(store, follower, UNSHIPPED, work).await?;
        store.ship_committed(follower, bucket).await?;
        let shipped_bytes = bytes(bucket)? - shipped_before;
        let payload_bytes = shipped.tasks * self.options.payload_bytes as u64;
        let ratio = shipped_bytes as f64 / payload_bytes as f64;
        report.add("creates_while_shipping_per_second", shipped.per_second());
        report.add("unshipped_ms_max", unshipped_ms_max);
        report.add("shipped_per_payload_byte", ratio);
        report.add("shipped_bytes", shipped_bytes);
        report.add("restore_with_log_seconds", self.restore(bucket).await?);

        report.add("elections", term().await? - first_term);
        report.print(self.options.json, &[before, during, after, shipped])
    }

    /// Returns the duration in seconds of a restore into a temporary directory.
    async fn restore(&self, bucket: &Bucket) -> anyhow::Result<f64> {
        let data_dir = self.dir().join("restored");
        let path = data_dir.to_str().context("--dir is not UTF-8")?;
        let begin = Instant::now();
        run_on_bucket(&["restore", "--data-dir", path], bucket).await?;
        let seconds = begin.elapsed().as_secs_f64();
        fs::remove_dir_all(&data_dir)?;
        Ok(seconds)
    }
}

/// Runs a `taskstore` command against the bucket.
async fn run_on_bucket(arguments: &[&str], bucket: &Bucket) -> anyhow::Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    let output = command
        .args(arguments)
        .args(["--url", &bucket.url()])
        .output()
        .await?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments:?} failed: {stderr}");
    Ok(())
}

/// Returns the duration in seconds of a copy with fsync. Removes the copy.
fn time_copy(from: &Path, to: &Path) -> anyhow::Result<f64> {
    let begin = Instant::now();
    for (file, _) in files(from)? {
        let target = to.join(file.strip_prefix(from)?);
        fs::create_dir_all(target.parent().unwrap_or(to))?;
        fs::copy(file, &target)?;
        File::open(&target)?.sync_all()?;
    }
    let seconds = begin.elapsed().as_secs_f64();
    fs::remove_dir_all(to)?;
    Ok(seconds)
}

fn bytes(bucket: &Bucket) -> io::Result<u64> {
    Ok(files(&bucket.path())?.iter().map(|(_, of)| of.len()).sum())
}
