//! A store with many pending tasks: what a task costs a member in memory and on disk, and how the members answer,
//! cut and send snapshots, and restart.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde_json::{Value, json};

use super::{BACKGROUND_CLIENTS, Suite, WARM, during, ms};
use crate::cli::bench::load::{Kind, Load};
use crate::cli::bench::report::Figures;

/// After this time members are idle, and their memory is what a member needs without tasks.
const IDLE: Duration = Duration::from_secs(2);

impl Suite {
    pub(super) async fn volume(&mut self) -> anyhow::Result<()> {
        let mut figures = Figures::of("volume");
        figures.add("tasks", self.args.tasks);
        figures.add("payload_bytes", self.args.payload_bytes);
        figures.add("fdatasync_per_second", self.begin_row()?);
        let held = self.load(Kind::Create, 1, 1).await?;
        let creates = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        // This row adds a member to the store.
        let Some(mut store) = self.store.take() else {
            return Ok(());
        };
        let (tasks, time) = (self.args.tasks, Duration::from_secs(self.args.seconds));
        tokio::time::sleep(IDLE).await;
        let follower = store.follower().await?;
        let idle = store.memory(follower)?;
        let written_before = store.written_bytes()?;

        let begin = Instant::now();
        let refused = held.fill(tasks).await?;
        let load_seconds = begin.elapsed().as_secs_f64();
        figures.add("load_seconds", load_seconds);
        figures.add("loaded_per_second", tasks as f64 / load_seconds);
        figures.add("refused_batches", refused);
        // The time from the last acknowledged task until nothing is left to write.
        figures.add("rest_seconds", store.rest().await?.as_secs_f64());
        let full = store.memory(follower)?;
        let disk = store.disk(follower)?;
        let taken = full.resident_bytes.saturating_sub(idle.resident_bytes);
        figures.add("memory_bytes_per_task", taken / tasks as u64);
        // The log takes the space that is reserved for it, however many tasks there are.
        let on_disk = disk.snapshot_bytes + disk.spill_bytes;
        figures.add("disk_bytes_per_task", on_disk / tasks as u64);
        figures.add("idle", idle);
        figures.add("full", full);
        figures.add("disk", disk);
        let written = store.written_bytes()? - written_before;
        let task_bytes = tasks * self.args.payload_bytes * store.members();
        let ratio = written as f64 / task_bytes as f64;
        figures.add("written_per_task_byte", ratio);

        // The member is killed, as by a crash. The time counts from the start of the new process until it is ready.
        store.kill(follower).await?;
        let begin = Instant::now();
        store.start_again(follower).await?;
        figures.add("restart_ready_seconds", begin.elapsed().as_secs_f64());
        figures.add("restart_at_ready", store.memory(follower)?);
        store.rest().await?;
        figures.add("restart_at_rest", store.memory(follower)?);

        let claimer = Load {
            kind: Kind::Claim,
            ..held
        };
        let claims_alone = claimer.run_for(time).await?;
        figures.add("claim_alone", latency(&claims_alone.latency_us));
        let claimers = Load {
            clients: BACKGROUND_CLIENTS,
            ..claimer
        };
        let claiming = claimers.run_for(time);
        let (_, claims_busy, _) = creates.run_around(WARM, claiming).await?;
        figures.add("claim_under_creates", latency(&claims_busy.latency_us));

        let alone = creates.run_for(time).await?;
        figures.add("create_alone", latency(&alone.latency_us));
        let (cut, cuts) = self.creates_during_cuts(&store, &creates).await?;
        figures.add("create_during_cut", latency(&during(&cut, &cuts)?));
        let cutting: Duration = cuts.iter().map(|(from, to)| *to - *from).sum();
        let cut_seconds = cutting.as_secs_f64() / cuts.len().max(1) as f64;
        figures.add("cut_seconds", cut_seconds);

        let learner = store.add_blank().await?;
        let (sent, (), from) = creates.run_around(WARM, store.catch_up(learner)).await?;
        let span = (from, sent.ended);
        figures.add("create_during_send", latency(&during(&sent, &[span])?));
        figures.add("send_seconds", (span.1 - span.0).as_secs_f64());

        let all = [claims_alone, claims_busy, alone, cut, sent];
        figures.print(self.args.json, &all);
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
