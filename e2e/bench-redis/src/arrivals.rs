//! Compares the create latency of one member and one Redis server, at a fixed rate.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use load::arrivals::{self, PRODUCERS, Phase, Phases, Server};
use load::backlog::CLIENTS;
use load::clients::{Client, Step};
use redis::aio::MultiplexedConnection;
use redis::pipe;
use serde::Deserialize;

use super::Options;
use super::backlog::{Worker, one_member, random_payload};
use super::baseline::WAITING;
use super::servers::{Servers, Transport};

pub async fn compare(binaries: &[PathBuf], options: &Options) -> Result<()> {
    let (wanted, scenario) = match options.growth_only {
        true => (Phases::GrowthOnly, "growth"),
        false => (Phases::All, "arrivals"),
    };
    println!("phase     p50 ms  p99 ms  written/byte");
    for _ in 0..options.rounds {
        let mut redis = Servers::start(&options.dir, 0, Transport::Plain).await?;
        let time = Duration::from_secs(options.seconds);
        let phases = arrivals::measure(&mut redis, wanted, time, &options.dir).await?;
        drop(redis);
        print("Redis", &phases);
        for binary in binaries {
            let Report { phases } = one_member(binary, scenario, options).await?;
            print(&binary.display().to_string(), &phases);
        }
    }
    Ok(())
}

fn print(name: &str, phases: &[Phase]) {
    for phase in phases {
        println!(
            "{:<8} {:>7.1} {:>7.1} {:>13.2}  {name}",
            phase.name, phase.p50_ms, phase.p99_ms, phase.written_per_payload_byte
        );
        let slowest = &phase.slowest_of_each_second_ms;
        println!("  slowest of each second, ms: {slowest:?}");
    }
}

#[derive(Deserialize)]
struct Report {
    phases: Vec<Phase>,
}

impl Server for Servers {
    async fn producers(&self) -> Result<Vec<impl Client + use<>>> {
        let mut producers = Vec::new();
        for _ in 0..PRODUCERS {
            producers.push(Producer {
                connection: self.connect().await?,
                payload: random_payload(),
            });
        }
        Ok(producers)
    }

    async fn workers(&self) -> Result<Vec<impl Client + use<>>> {
        let mut workers = Vec::new();
        for number in 0..CLIENTS {
            workers.push(Worker::new(self, number, Vec::new()).await?);
        }
        Ok(workers)
    }

    async fn back_up(&mut self) -> Result<()> {
        self.save().await
    }

    async fn add_follower(&mut self) -> Result<()> {
        self.add_replica().await
    }
}

struct Producer {
    connection: MultiplexedConnection,
    payload: Vec<u8>,
}

impl Client for Producer {
    async fn step(&mut self) -> Result<Step> {
        let begin = Instant::now();
        pipe()
            .lpush(WAITING, &self.payload)
            .exec_async(&mut self.connection)
            .await?;
        Ok(Step {
            tasks: 1,
            took: begin.elapsed(),
        })
    }
}
