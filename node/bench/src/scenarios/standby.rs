//! A standby under load: its lag, memory and disk usage, then a switchover to it and a failover from it. Also a
//! split under load.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use cluster::{Bucket, Cluster, endpoints};
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use serde::Serialize;
use taskstore_api::{Endpoints, TaskStoreClient, v1};
use tokio::time::sleep;
use uuid::Uuid;

use super::Runner;
use crate::disk::allocated_bytes;
use crate::report::Report;
use crate::store::start_standby;
use crate::usage;
use crate::workload::{Kind, NAMESPACE};
use host::unix_ms;
use limits::{LOG_BUDGET_BYTES, LOG_BUDGET_BYTES_MIN};

/// Together with `PACE`, a little over 1,000 tasks a second.
const CLIENTS: usize = 4;
const BATCH: usize = 25;
const PACE: Pace = Pace {
    producer_rest: Duration::from_millis(90),
    worker_rest: Duration::ZERO,
    claim_tasks: BATCH as u32,
    backlog: usize::MAX,
};
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const DRAIN_MS: u64 = 30_000;
const PARTS: u32 = 6;
/// Just under two rounds of log shipping, so that the failover loses nearly the most that it can.
const BEFORE_FAILOVER: Duration = Duration::from_millis(7_800);

struct Batches(Bytes);

impl Job for Batches {
    fn next(&self) -> Vec<v1::NewTask> {
        let task = |_| v1::NewTask {
            id: Uuid::now_v7().to_string(),
            payload: self.0.clone(),
            ..Default::default()
        };
        (0..BATCH).map(task).collect()
    }

    fn result(&self, _: &v1::Task) -> Bytes {
        Bytes::new()
    }
}

/// Memory and disk usage at the end of one part of the run.
#[derive(Serialize)]
struct Part {
    primary_resident_bytes: u64,
    resident_bytes: u64,
    disk_bytes: u64,
}

impl Runner {
    /// Fills the store, and lets it allow takeover. Returns it with its bucket.
    async fn primary(&self, report: &mut Report) -> anyhow::Result<(&Cluster, Bucket)> {
        let primary = self.store.as_ref().context("no store")?;
        ensure!(!self.options.rbac, "this scenario does not support --rbac");
        let bucket = Bucket::new_in(primary.dir.path())?;
        let backlog = self.load(Kind::Cycle, 1, 1).await?;
        backlog.fill(self.options.tasks).await?;
        allow_takeover(primary, &bucket).await?;
        report.add("pending_tasks", self.options.tasks);
        report.add("payload_bytes", self.options.payload_bytes);
        Ok((primary, bucket))
    }

    pub(super) async fn standby(&mut self) -> anyhow::Result<()> {
        let mut report = Report::new("standby", self.print);
        let (primary, bucket) = self.primary(&mut report).await?;

        let follow = bucket.follow(&primary.id, &[]);
        // With the smallest log, this one takes snapshots even in a short run.
        let sampled = start_standby(primary, follow.clone(), LOG_BUDGET_BYTES_MIN).await?;
        let mut standby = start_standby(primary, follow, LOG_BUDGET_BYTES).await?;
        let (work, queue) = self.work(NAMESPACE, &endpoints(&[primary, &standby]))?;
        self.follow(primary, sampled, &work, &mut report).await?;

        let pause_ms = switch_over(&mut standby, &work).await?;
        report.add("switchover_write_pause_ms", pause_ms);
        report.add("switchover_tasks_checked", finish(work, &queue).await?);

        self.fail_over(standby, &bucket, &mut report).await?;
        report.print_metrics(self.options.json);
        Ok(())
    }

    pub(super) async fn split(&mut self) -> anyhow::Result<()> {
        let mut report = Report::new("split", self.print);
        let (primary, bucket) = self.primary(&mut report).await?;
        let follow = bucket.follow(&primary.id, &[NAMESPACE]);
        let mut standby = start_standby(primary, follow, LOG_BUDGET_BYTES).await?;
        let (moving, moved) = self.work(NAMESPACE, &endpoints(&[primary, &standby]))?;
        let (staying, stayed) = self.work("staying", &primary.leader_first().await?)?;
        sleep(Duration::from_secs(self.options.seconds)).await;

        let gap_ms = || staying.ledger.take_gap().as_millis() as u64;
        report.add("staying_write_gap_before_ms", gap_ms());
        report.add(
            "moved_write_pause_ms",
            switch_over(&mut standby, &moving).await?,
        );
        report.add("staying_write_gap_ms", gap_ms());
        let checked = finish(moving, &moved).await? + finish(staying, &stayed).await?;
        report.add("tasks_checked", checked);
        report.print_metrics(self.options.json);
        Ok(())
    }

    fn work(&self, namespace: &str, endpoints: &Endpoints) -> anyhow::Result<(Work, Queue)> {
        let name = format!("q-{}", Uuid::new_v4().simple());
        let queue = || {
            anyhow::Ok(Queue {
                client: TaskStoreClient::connect(endpoints)?.with_deadline(CALL_TIMEOUT),
                namespace: namespace.into(),
                name: name.clone(),
            })
        };
        let queues = || (0..CLIENTS).map(|_| queue()).collect::<anyhow::Result<_>>();
        let job = Arc::new(Batches(vec![b'x'; self.options.payload_bytes].into()));
        Ok((Work::start(job, PACE, queues()?, queues()?), queue()?))
    }

    async fn follow(
        &self,
        primary: &Cluster,
        mut standby: Cluster,
        work: &Work,
        report: &mut Report,
    ) -> anyhow::Result<()> {
        let (began, began_ms) = (Instant::now(), unix_ms());
        let time = Duration::from_secs(self.options.seconds);
        let (mut lag_ms_max, mut parts) = (0, Vec::new());
        for part in 1..=PARTS {
            while began.elapsed() < time * part / PARTS {
                sleep(SAMPLE_INTERVAL).await;
                // The primary was idle before the load began.
                let applied_ms = standby
                    .until_standby(|_| true)
                    .await?
                    .wall_time_ms
                    .max(began_ms);
                lag_ms_max = unix_ms().saturating_sub(applied_ms).max(lag_ms_max);
            }
            parts.push(Part {
                primary_resident_bytes: usage::memory(primary, 0)?.resident_bytes,
                resident_bytes: usage::memory(&standby, 0)?.resident_bytes,
                disk_bytes: allocated_bytes(&standby.data_dir(0))?,
            });
        }
        let completed = work.ledger.progress.borrow().completed;
        report.add(
            "cycles_per_second",
            completed as f64 / began.elapsed().as_secs_f64(),
        );
        report.add("lag_ms_max", lag_ms_max);
        report.add("parts", parts);
        Ok(())
    }

    async fn fail_over(
        &self,
        mut primary: Cluster,
        bucket: &Bucket,
        report: &mut Report,
    ) -> anyhow::Result<()> {
        allow_takeover(&primary, bucket).await?;
        let follow = bucket.follow(&primary.id, &[]);
        let mut standby = start_standby(&primary, follow, LOG_BUDGET_BYTES).await?;
        let (mut work, queue) = self.work(NAMESPACE, &endpoints(&[&primary, &standby]))?;
        sleep(BEFORE_FAILOVER).await;
        let killed_ms = unix_ms();
        primary.kill(0);
        work.stop().await;
        let requested = Instant::now();
        let facts = promote(&mut standby, v1::Promotion::Failover).await?;
        queue.create(Batches(Bytes::new()).next()).await?;
        report.add(
            "failover_serving_ms",
            requested.elapsed().as_millis() as u64,
        );
        report.add(
            "failover_writes_lost_ms",
            killed_ms.saturating_sub(facts.wall_time_ms),
        );
        Ok(())
    }
}

/// Also makes a follower ship the log, if there is one.
async fn allow_takeover(primary: &Cluster, bucket: &Bucket) -> anyhow::Result<()> {
    primary.set_takeover(Some(bucket.destination())).await?;
    let shipper = primary.follower().await?;
    primary.ship_committed(shipper, bucket).await.map(drop)
}

/// Returns once the new store is ready.
async fn promote(
    standby: &mut Cluster,
    promotion: v1::Promotion,
) -> anyhow::Result<v1::RestoredFacts> {
    standby.promote(promotion, DRAIN_MS).await?;
    let ended = standby.until_restore(|it| it.facts.is_some() || !it.problem.is_empty());
    let problem = ended.await?.problem;
    ensure!(problem.is_empty(), problem);
    standby.serve_restored().await
}

/// Promotes the standby, and returns the longest pause in the work's writes in milliseconds.
async fn switch_over(standby: &mut Cluster, work: &Work) -> anyhow::Result<u64> {
    work.ledger.take_gap();
    let facts = promote(standby, v1::Promotion::Switchover).await?;
    ensure!(facts.lossless, "the primary was not sealed");
    let mut progress = work.ledger.progress.subscribe();
    let created = progress.borrow().created;
    progress.wait_for(|now| now.created > created).await?;
    Ok(work.ledger.take_gap().as_millis() as u64)
}

/// Checks that the store has completed exactly the acknowledged tasks, and returns their number.
async fn finish(mut work: Work, queue: &Queue) -> anyhow::Result<u64> {
    tokio::time::timeout(CALL_TIMEOUT, work.finish())
        .await
        .context("tasks were lost")??;
    let created = work.ledger.progress.borrow().created as u64;
    let stats = queue.stats().await?;
    ensure!(
        (stats.created_total, stats.completed_total) == (created, created),
        "{created} tasks were acknowledged, but the store has {stats:?}"
    );
    Ok(created)
}
