//! Measures creates of 256 bytes by the round-trip time between three members, for each `taskstore` binary in the
//! arguments. The binaries take turns.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cluster::{Cluster, Network};
use load::clients::{Client, Step, run_for};
use load::queue::Queue;
use taskstore_api::{TaskStoreClient, v1};

const MEASURE_FOR: Duration = Duration::from_secs(3);
const ROUNDS: usize = 3;

#[tokio::main]
async fn main() -> Result<()> {
    let binaries = Vec::from_iter(std::env::args().skip(1));
    ensure!(!binaries.is_empty(), "usage: round_trips TASKSTORE...");
    for round_trip in [0, 30].map(Duration::from_millis) {
        let mut clusters = Vec::new();
        for binary in &binaries {
            clusters.push(start(binary, round_trip).await?);
        }
        for writers in [4, 64] {
            println!("{writers} writers, round trip of {round_trip:?}");
            for cluster in (0..ROUNDS).flat_map(|_| &clusters) {
                let writer = Writer(Queue {
                    client: TaskStoreClient::connect(&cluster.leader_first().await?)?,
                    namespace: "bench".into(),
                    name: "tasks".into(),
                });
                let load = run_for(vec![writer; writers], MEASURE_FOR, &[]).await?;
                let [p50, p99] = [0.5, 0.99]
                    .map(|it| Duration::from_micros(load.latency_us.value_at_quantile(it)));
                let (binary, rate) = (cluster.binary.display(), load.per_second());
                println!("  {binary}: {rate:.0}/s, p50 {p50:.1?}, p99 {p99:.1?}");
            }
        }
    }
    Ok(())
}

async fn start(binary: &str, round_trip: Duration) -> Result<Cluster> {
    let mut cluster = Cluster::new(binary, tempfile::tempdir_in("/var/tmp")?, "round-trips")?;
    if round_trip.is_zero() {
        cluster.add_founders(3)?;
    } else {
        cluster.network = Network::Proxied;
        cluster.add_founders(3)?;
        (0..3).for_each(|index| cluster.link(index).delay(round_trip));
    }
    cluster.bootstrap().await?;
    Ok(cluster)
}

#[derive(Clone)]
struct Writer(Queue);

impl Client for Writer {
    async fn step(&mut self) -> Result<Step> {
        let began = Instant::now();
        let task = v1::NewTask {
            payload: vec![b'x'; 256].into(),
            ..Default::default()
        };
        self.0.create(vec![task]).await?;
        Ok(Step {
            tasks: 1,
            took: began.elapsed(),
        })
    }
}
