//! Measures how a learner catches up with a 3 GiB store, for each `taskstore` binary in the arguments. Members have their
//! default settings, and a proxy limits and counts what the learner receives.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use cluster::{Cluster, Network, member_id};
use load::clients::{Client, Step, paced, run_around};
use load::queue::Queue;
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::{sleep, timeout};

const STORE_MIB: u64 = 3 << 10;
const MISSED_MIB: u64 = 1 << 10;
const PAYLOAD_BYTES: usize = 16 << 10;
const TASKS_PER_MIB: usize = (1 << 20) / PAYLOAD_BYTES;
const WRITE_MIB_PER_SECOND: u64 = 16;
const WRITERS: usize = 8;
const BATCH: usize = 8;
const LEADER: usize = 0;

#[tokio::main]
async fn main() -> Result<()> {
    let binaries = Vec::from_iter(std::env::args_os().skip(1).map(PathBuf::from));
    ensure!(!binaries.is_empty(), "usage: catch_up TASKSTORE...");
    for binary in &binaries {
        println!("{}", binary.display());
        let mut store = Store::start(binary).await?;
        store.rejoin().await?;
        // A slower link cannot do better.
        if store.join(4).await? {
            drop(store);
            Store::start(binary).await?.join(2).await?;
        }
    }
    Ok(())
}

struct Store(Cluster);

/// What the leader reported while a member caught up.
#[derive(Debug, Default)]
struct Reported {
    rounds: u32,
    was_throttled: bool,
    was_unreachable: bool,
}

impl Store {
    async fn start(binary: &Path) -> Result<Store> {
        let mut cluster = Cluster::new(binary, tempfile::tempdir_in("/var/tmp")?, "catch-up")?;
        cluster.network = Network::Proxied;
        cluster.add_founders(1)?;
        cluster.bootstrap().await?;
        let store = Store(cluster);
        let writer = store.writer("backlog")?;
        for _ in 0..STORE_MIB {
            writer.create(TASKS_PER_MIB).await?;
        }
        Ok(store)
    }

    /// Adds a member whose link is `factor` times as fast as the writes. Returns whether it catches up.
    async fn join(&mut self, factor: u64) -> Result<bool> {
        let learner = self
            .add_learner(Some((factor * WRITE_MIB_PER_SECOND) << 20))
            .await?;
        let writers = (0..WRITERS)
            .map(|_| self.writer("backlog"))
            .collect::<Result<_>>()?;
        let interval = Duration::from_secs(BATCH as u64)
            / (WRITE_MIB_PER_SECOND as u32 * TASKS_PER_MIB as u32);
        let ideal = Duration::from_secs(STORE_MIB / WRITE_MIB_PER_SECOND / (factor - 1));
        let caught_up = async {
            timeout(3 * ideal, self.until_caught_up(learner))
                .await
                .ok()
                .transpose()
        };
        let (load, reported, began) =
            run_around(paced(writers, interval), Duration::ZERO, caught_up).await?;
        println!(
            "  link at {factor} times the writes: {} after {:.0?} (ideal: {ideal:?}), {} MiB received, \
             {:.0} creates/s with a p99 of {} ms and {} errors",
            reported
                .as_ref()
                .map_or("still behind".into(), |it| format!("{it:?}")),
            began.elapsed(),
            self.0.link(learner).carried_bytes() >> 20,
            load.per_second(),
            load.latency_us.value_at_quantile(0.99) / 1_000,
            load.errors,
        );
        Ok(reported.is_some())
    }

    /// A member misses creates and completes in another queue.
    async fn rejoin(&mut self) -> Result<()> {
        let learner = self.add_learner(None).await?;
        self.until_caught_up(learner).await?;
        self.0.kill(learner);
        let writer = self.writer("busy")?;
        for _ in 0..MISSED_MIB {
            writer.create(TASKS_PER_MIB).await?;
            let claim = v1::ClaimRequest {
                tasks_max: TASKS_PER_MIB as u32,
                ..Default::default()
            };
            writer
                .0
                .complete(writer.0.claim(claim).await?, |_| Bytes::new())
                .await?;
        }
        let (before, began) = (self.0.link(learner).carried_bytes(), Instant::now());
        self.0.start(learner)?;
        self.until_caught_up(learner).await?;
        let received = (self.0.link(learner).carried_bytes() - before) >> 20;
        println!(
            "  after missing {MISSED_MIB} MiB: {received} MiB received in {:.0?}",
            began.elapsed()
        );
        self.0.remove(learner)
    }

    async fn add_learner(&mut self, bytes_per_second: Option<u64>) -> Result<usize> {
        let cluster = &mut self.0;
        let learner = cluster.add(member_id(1, cluster.members.len() as u64 + 1))?;
        cluster.link(learner).limit(bytes_per_second);
        cluster.format(learner).await?;
        cluster.add_learners(LEADER, &[learner]).await?;
        Ok(learner)
    }

    /// Compares indexes, because versions differ in what they report as caught up.
    async fn until_caught_up(&self, learner: usize) -> Result<Reported> {
        let mut reported = Reported::default();
        loop {
            let leader = self.0.raft(LEADER).await?;
            let id = self.0.members[learner].id;
            for catch_up in leader.catching_up.iter().filter(|it| it.member_id == id) {
                reported.rounds = reported.rounds.max(catch_up.round);
                reported.was_throttled |= catch_up.state() == v1::CatchUpState::Throttling;
            }
            for peer in leader.peers.iter().filter(|it| it.member_id == id) {
                reported.was_unreachable |=
                    reported.rounds > 0 && peer.health() == v1::PeerHealth::Unreachable;
            }
            sleep(Duration::from_secs(1)).await;
            if self
                .0
                .raft(learner)
                .await
                .is_ok_and(|it| it.applied_index >= leader.committed_index)
            {
                return Ok(reported);
            }
        }
    }

    fn writer(&self, queue: &str) -> Result<Writer> {
        Ok(Writer(Queue {
            client: TaskStoreClient::connect(&self.0.endpoints(&[LEADER]))?,
            namespace: "bench".into(),
            name: queue.into(),
        }))
    }
}

struct Writer(Queue);

impl Writer {
    async fn create(&self, count: usize) -> Result<()> {
        let task = v1::NewTask {
            payload: vec![b'x'; PAYLOAD_BYTES].into(),
            ..Default::default()
        };
        self.0.create(vec![task; count]).await
    }
}

impl Client for Writer {
    async fn step(&mut self) -> Result<Step> {
        let began = Instant::now();
        self.create(BATCH).await?;
        Ok(Step {
            tasks: BATCH as u64,
            took: began.elapsed(),
        })
    }
}
