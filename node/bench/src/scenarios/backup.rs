//! Backups and log shipping under load: what they cost the writers, what a disaster would lose, and how long a
//! backup, a drill and a restore take, compared with a plain copy of the same bytes.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;

use super::{BACKGROUND_CLIENTS, Suite, WARM};
use crate::cli::bench::disk::files;
use crate::cli::bench::load::Kind;
use crate::cli::bench::report::Figures;
use crate::cli::bench::scrape::{gauge_during, heartbeats_missed};
use crate::cli::bench::store::bucket::without_store;
use member::config::Ports;

const UNSHIPPED: &str = "taskstore_log_unshipped_milliseconds";

impl Suite {
    pub(super) async fn backup(&mut self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let fdatasync_per_second = self.begin_row()?;
        let time = Duration::from_secs(self.args.seconds);
        let pending = self.load(Kind::Create, 1, 1).await?;
        // The row uses the largest number of clients. A store that is often idle would hide what a backup costs.
        let clients = self.args.clients.iter().copied().max();
        let clients = clients.unwrap_or(BACKGROUND_CLIENTS);
        let creates = self.load(Kind::Create, clients, 1).await?;
        let tasks = self.args.tasks;
        pending.fill(tasks).await?;
        store.rest().await?;
        let bucket = self.args.bucket_dir.as_ref().unwrap_or(&self.dir);
        let folder = Folder(bucket.join(format!("taskstore-bucket-{}", std::process::id())));
        let bucket = folder.0.as_path();
        fs::create_dir_all(bucket)?;

        let mut figures = Figures::of("backup");
        figures.add("tasks", tasks);
        figures.add("payload_bytes", self.args.payload_bytes);
        figures.add("fdatasync_per_second", fdatasync_per_second);

        let follower = store.follower().await?;
        store.forget_resident_bytes();
        let at_rest = store.memory(follower)?.resident_bytes;
        let begin = Instant::now();
        store.back_up(follower, bucket, "quiet").await?;
        figures.add("backup_seconds", begin.elapsed().as_secs_f64());
        // The memory that the member took beyond what it had at rest.
        let most = store.memory(follower)?.resident_bytes_max;
        figures.add("backup_memory_bytes", most.saturating_sub(at_rest));

        figures.add("backup_bytes", bytes(bucket)?);
        figures.add("copy_seconds", copied(bucket, &self.dir.join("copy"))?);
        let begin = Instant::now();
        without_store(&["backup", "drill"], bucket).await?;
        figures.add("drill_seconds", begin.elapsed().as_secs_f64());
        figures.add("restore_seconds", self.restore(bucket).await?);

        let term = store.term().await?;
        let addresses = store.addresses(Ports::default().health);
        let before = creates.run_for(time).await?;
        let missed = heartbeats_missed(&addresses).await?;
        let busy = store.back_up(follower, bucket, "busy");
        let (during, _, from) = creates.run_around(WARM, busy).await?;
        let missed = heartbeats_missed(&addresses).await? - missed;
        let after = creates.run_for(time).await?;
        let per_second = (before.per_second() + after.per_second()) / 2.0;
        let ratio = during.steps_per_second(from, during.ended) / per_second;
        figures.add("creates_per_second", per_second);
        figures.add("creates_during_backup_ratio", ratio);
        figures.add("heartbeats_missed", missed);

        let mut shipping = store.ship_log(follower, bucket).await?;
        let shipped_before = bytes(bucket)?;
        let address = &addresses[follower];
        let work = creates.run_for(time);
        // A disaster would lose the writes that are not shipped yet.
        let (shipped, unshipped_ms_max) = gauge_during(address, UNSHIPPED, work).await?;
        store.until_shipped(&mut shipping).await?;
        let shipped_bytes = bytes(bucket)? - shipped_before;
        drop(shipping);
        let payload_bytes = shipped.tasks * self.args.payload_bytes as u64;
        let ratio = shipped_bytes as f64 / payload_bytes as f64;
        figures.add("creates_while_shipping_per_second", shipped.per_second());
        figures.add("unshipped_ms_max", unshipped_ms_max);
        figures.add("shipped_per_payload_byte", ratio);
        figures.add("shipped_bytes", shipped_bytes);
        figures.add("restore_with_log_seconds", self.restore(bucket).await?);

        figures.add("elections", store.term().await? - term);
        figures.print(self.args.json, &[before, during, after, shipped]);
        Ok(())
    }

    /// Restores into a store on this machine, which is then removed. Returns how many seconds the restore took.
    async fn restore(&self, bucket: &Path) -> anyhow::Result<f64> {
        let laptop = self.dir.join("laptop");
        let place = laptop.to_str().context("--dir is not UTF-8")?;
        let begin = Instant::now();
        without_store(&["restore", "--data-dir", place], bucket).await?;
        let seconds = begin.elapsed().as_secs_f64();
        fs::remove_dir_all(&laptop)?;
        Ok(seconds)
    }
}

/// A folder that is removed when this is dropped.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Copies a folder with fsync, and removes the copy. Returns the seconds that it took.
fn copied(from: &Path, to: &Path) -> anyhow::Result<f64> {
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

fn bytes(folder: &Path) -> io::Result<u64> {
    Ok(files(folder)?.iter().map(|(_, of)| of.len()).sum())
}
