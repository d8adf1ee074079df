//! A large backlog: memory and disk per task, latency, snapshot creation and transfer, and restart time.

use std::time::{Duration, Instant};

use cluster::member_id;
use hdrhistogram::Histogram;
use serde_json::{Value, json};

use super::{BACKGROUND_CLIENTS, Runner, WARM_UP, during, ms};
use crate::report::Report;
use crate::usage;
use crate::workload::{Kind, Workload};

/// Time for the members to become idle, before their baseline memory is measured.
const IDLE: Duration = Duration::from_secs(2);

impl Runner {
    pub(super) async fn volume(&mut self) -> anyhow::Result<()> {
        let mut report = Report::new("volume", self.print);
        report.add("tasks", self.options.tasks);
        report.add("payload_bytes", self.options.payload_bytes);
        report.add("fdatasync_per_second", self.begin_scenario()?);
        let backlog = self.load(Kind::Create, 1, 1).await?;
        let creates = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        // This scenario adds a member, so it needs the store mutably.
        let Some(mut store) = self.store.take() else {
            return Ok(());
        };
        let tasks = self.options.tasks;
        let time = Duration::from_secs(self.options.seconds);
        tokio::time::sleep(IDLE).await;
        let follower = store.follower().await?;
        let idle = usage::memory(&store, follower)?;
        let written_before = usage::written_bytes(&store)?;

        let begin = Instant::now();
        let retries = backlog.fill(tasks).await?;
        let load_seconds = begin.elapsed().as_secs_f64();
        report.add("load_seconds", load_seconds);
        report.add("loaded_per_second", tasks as f64 / load_seconds);
        report.add("refused_batches", retries);
        // The time from the last acknowledged task until nothing is left to write.
        report.add(
            "rest_seconds",
            usage::wait_idle(&store).await?.as_secs_f64(),
        );
        let full = usage::memory(&store, follower)?;
        let disk = usage::disk(&store, follower)?;
        let taken = full.resident_bytes.saturating_sub(idle.resident_bytes);
        report.add("memory_bytes_per_task", taken / tasks as u64);
        // Excludes the log, whose space is preallocated.
        let on_disk = disk.snapshot_bytes + disk.spill_bytes;
        report.add("disk_bytes_per_task", on_disk / tasks as u64);
        report.add("idle", idle);
        report.add("full", full);
        report.add("disk", disk);
        let written = usage::written_bytes(&store)? - written_before;
        let task_bytes = tasks * self.options.payload_bytes * store.members.len();
        let ratio = written as f64 / task_bytes as f64;
        report.add("written_per_task_byte", ratio);

        // Restart after a crash: the time from process start to ready.
        store.kill(follower);
        let begin = Instant::now();
        store.start(follower)?;
        store.until_ready(follower).await?;
        report.add("restart_ready_seconds", begin.elapsed().as_secs_f64());
        report.add("restart_at_ready", usage::memory(&store, follower)?);
        usage::wait_idle(&store).await?;
        report.add("restart_at_rest", usage::memory(&store, follower)?);

        let claimer = Workload {
            kind: Kind::Claim,
            ..backlog
        };
        let claims_alone = claimer.run_for(time).await?;
        report.add("claim_alone", latency(&claims_alone.latency_us));
        let claimers = Workload {
            clients: BACKGROUND_CLIENTS,
            ..claimer
        };
        let claiming = claimers.run_for(time);
        let (_, claims_busy, _) = creates.run_around(WARM_UP, claiming).await?;
        report.add("claim_under_creates", latency(&claims_busy.latency_us));

        let alone = creates.run_for(time).await?;
        report.add("create_alone", latency(&alone.latency_us));
        let (snapshots, spans) = self.creates_during_snapshots(&store, &creates).await?;
        report.add("create_during_cut", latency(&during(&snapshots, &spans)?));
        let total: Duration = spans.iter().map(|(from, to)| *to - *from).sum();
        let snapshot_seconds = total.as_secs_f64() / spans.len().max(1) as f64;
        report.add("cut_seconds", snapshot_seconds);

        let learner = store.add(member_id(1, 4))?;
        store.format(learner).await?;
        // From a snapshot, or from the log if the leader still has all of it.
        let catch_up = async {
            store
                .add_learners(store.leader().await?, &[learner])
                .await?;
            store.until_ready(learner).await
        };
        let (sent, _, from) = creates.run_around(WARM_UP, catch_up).await?;
        let span = (from, sent.ended);
        report.add("create_during_send", latency(&during(&sent, &[span])?));
        report.add("send_seconds", (span.1 - span.0).as_secs_f64());

        let all = [claims_alone, claims_busy, alone, snapshots, sent];
        report.print(self.options.json, &all)?;
        self.store = Some(store);
        Ok(())
    }
}

fn latency(us: &Histogram<u64>) -> Value {
    json!({
        "p50_ms": ms(us, 50.0),
        "p99_ms": ms(us, 99.0),
        "max_ms": us.max() as f64 / 1_000.0,
        "count": us.len(),
    })
}
