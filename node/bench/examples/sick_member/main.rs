//! Measures the longest pause while one of three members is sick, for each `taskstore` binary in the arguments. Members
//! have their default settings, and clients try the leader first. It needs root.

mod driver;
mod volume;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use bench::scrape::gauge;
use bytes::Bytes;
use cluster::{Cluster, Network, Signal};
use futures::future::join_all;
use load::queue::Queue;
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::{Instant, sleep, timeout};

use self::driver::Driver;
use self::volume::{Limit, Volume};

const FAULT_LASTS: Duration = Duration::from_secs(30);
const BACKLOG_MIB: usize = 64;
const PAYLOAD_BYTES: usize = 16 << 10;
const CALL_INTERVAL: Duration = Duration::from_millis(50);
/// About 2 MiB/s.
const TASKS_PER_BATCH: usize = 8;
const SLOW_WRITES_PER_SECOND: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    LeaderWritesHang,
    LeaderReadsHang,
    FollowerWritesHang,
    LeaderFreezes,
    LeaderIsCutOff,
    /// The leader is also killed.
    AllDisksAreSlow,
}

#[tokio::main]
async fn main() -> Result<()> {
    use Fault::*;
    let binaries = Vec::from_iter(std::env::args_os().skip(1).map(PathBuf::from));
    ensure!(!binaries.is_empty(), "usage: sick_member TASKSTORE...");
    for fault in [
        LeaderWritesHang,
        LeaderReadsHang,
        FollowerWritesHang,
        LeaderFreezes,
        LeaderIsCutOff,
        AllDisksAreSlow,
    ] {
        println!("{fault:?}, for {FAULT_LASTS:?}");
        for binary in &binaries {
            let measure = async { Store::start(binary).await?.measure(fault).await };
            tokio::select! {
                pauses = measure => println!("  {}: {}", binary.display(), pauses?),
                // Drops the store, which thaws its volumes.
                _ = tokio::signal::ctrl_c() => return Ok(()),
            }
        }
    }
    Ok(())
}

struct Store {
    volumes: Vec<Volume>,
    cluster: Cluster,
}

impl Store {
    async fn start(binary: &Path) -> Result<Store> {
        let mut cluster = Cluster::new(binary, tempfile::tempdir_in("/var/tmp")?, "sick")?;
        cluster.network = Network::Proxied;
        let volumes = (0..3).map(|index| Volume::mount(cluster.data_dir(index)));
        let mut store = Store {
            volumes: volumes.collect::<Result<_>>()?,
            cluster,
        };
        store.cluster.add_founders(3)?;
        store.cluster.bootstrap().await?;
        let backlog = store.queue("backlog").await?;
        for _ in 0..BACKLOG_MIB {
            backlog
                .create(tasks((1 << 20) / PAYLOAD_BYTES, PAYLOAD_BYTES))
                .await?;
        }
        Ok(store)
    }

    async fn measure(&self, fault: Fault) -> Result<String> {
        let (producer, worker) = (self.queue("backlog").await?, self.queue("backlog").await?);
        let small = self.queue("small").await?;
        for queue in [&producer, &worker, &small] {
            queue.create(tasks(1, 1)).await?;
        }
        let mut drivers = Driver::start_all(&self.cluster).await?;
        let sick = self.inject(fault).await?;
        let work = async || {
            let claim = v1::ClaimRequest {
                tasks_max: 1,
                ..Default::default()
            };
            let done = worker
                .complete(worker.claim(claim).await?, |_| Bytes::new())
                .await?;
            ensure!(!done.is_empty(), "no task was claimed");
            Ok(())
        };
        let of_driver = async |it: &mut Driver| {
            longest_pause(&format!("{} creates", it.language), async || {
                it.create().await
            })
            .await
        };
        let (batches, work, creates, others, reported) = tokio::join!(
            longest_pause("batches", async || producer
                .create(tasks(TASKS_PER_BATCH, PAYLOAD_BYTES))
                .await),
            longest_pause("claim and complete", work),
            longest_pause("rust creates", async || small.create(tasks(1, 1)).await),
            join_all(drivers.iter_mut().map(of_driver)),
            timeout(FAULT_LASTS, self.until_stalled(sick)),
        );
        let mut parts = [vec![batches, work, creates], others].concat();
        parts.extend(reported.map(|after| format!("stall reported after {after:.1?}")));
        Ok(parts.join(", "))
    }

    /// Returns the sick member.
    async fn inject(&self, fault: Fault) -> Result<usize> {
        let (cluster, leader) = (&self.cluster, self.cluster.leader().await?);
        let others = [1, 2].map(|step| (leader + step) % 3);
        let sick = if fault == Fault::FollowerWritesHang {
            others[0]
        } else {
            leader
        };
        let limit = |index: usize, limit, per_second| {
            self.volumes[index].limit(cluster.process(index)?.pid(), limit, per_second)
        };
        match fault {
            Fault::LeaderWritesHang | Fault::FollowerWritesHang => self.volumes[sick].freeze()?,
            Fault::LeaderReadsHang => {
                self.volumes[sick].drop_cache()?;
                limit(sick, Limit::ReadBytes, 2)?;
            }
            Fault::LeaderFreezes => cluster.signal(sick, Signal::STOP)?,
            Fault::LeaderIsCutOff => cluster.partition(others.map(|other| (sick, other)).into()),
            Fault::AllDisksAreSlow => {
                others
                    .iter()
                    .try_for_each(|it| limit(*it, Limit::Writes, SLOW_WRITES_PER_SECOND))?;
                cluster.signal(sick, Signal::KILL)?;
            }
        }
        Ok(sick)
    }

    async fn until_stalled(&self, index: usize) -> Duration {
        let began = Instant::now();
        let stalled = async || {
            gauge(
                &self.cluster.probe(index, "/metrics").await?,
                "taskstore_disk_stalled",
            )
        };
        while stalled().await.ok() != Some(1) {
            sleep(4 * CALL_INTERVAL).await;
        }
        began.elapsed()
    }

    async fn queue(&self, name: &str) -> Result<Queue> {
        Ok(Queue {
            client: TaskStoreClient::connect(&self.cluster.leader_first().await?)?,
            namespace: "bench".into(),
            name: name.into(),
        })
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.volumes.iter().for_each(Volume::heal);
        self.cluster.members.clear();
    }
}

/// Repeats a call while the fault lasts, and describes the longest time without a success.
async fn longest_pause(name: &str, mut call: impl AsyncFnMut() -> Result<()>) -> String {
    let (mut succeeded_at, mut longest, mut calls) = (Instant::now(), Duration::ZERO, 0);
    let repeat = async {
        loop {
            if call().await.is_ok() {
                longest = longest.max(succeeded_at.elapsed());
                (succeeded_at, calls) = (Instant::now(), calls + 1);
            }
            sleep(CALL_INTERVAL).await;
        }
    };
    let _ = timeout(FAULT_LASTS, repeat).await;
    match succeeded_at.elapsed() {
        last if last > longest => format!("{name} over {last:.1?} ({calls} calls)"),
        _ => format!("{name} {longest:.1?} ({calls} calls)"),
    }
}

fn tasks(count: usize, bytes: usize) -> Vec<v1::NewTask> {
    let task = v1::NewTask {
        payload: vec![b'x'; bytes].into(),
        ..Default::default()
    };
    vec![task; count]
}
