//! `cargo peers`: the store beside Redis with two replicas, on this machine, in turns.
//!
//! Both keep each change on a majority before they answer. Every client creates, claims and completes tasks one by one
//! on a connection of its own. Only the ratio is a result: both figures move with the machine.

mod redis;
mod resp;
mod rules;

use crate::host;
use crate::process::{output, program};
use crate::programs::{self, Build, NODE};
use crate::progress::say;
use anyhow::{Context, Result, ensure};
use clap::Args;
use serde::Deserialize;
use std::path::{Path, PathBuf};

#[derive(Args, Debug)]
pub struct Settings {
    /// Numbers of clients, each measured on its own.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    pub clients: Vec<usize>,
    /// Rounds for each number of clients. The median of each side counts.
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// Duration of one side's turn, in seconds.
    #[arg(long, default_value_t = 5)]
    pub seconds: u64,
    #[arg(long, default_value_t = 1_024)]
    pub payload_bytes: usize,
    /// Folder for the data of both. It must be on a disk, not in memory.
    #[arg(long, default_value = "/var/tmp")]
    pub dir: PathBuf,
    /// A `taskstore` to measure instead of this checkout's. A second one is measured in turn with the first.
    #[arg(long)]
    pub program: Vec<PathBuf>,
    /// Compares the store without and with rules of who may do what instead, in ten turns.
    #[arg(long, conflicts_with = "rounds")]
    pub rules: bool,
    /// Lets the clients of both send each complete together with the next claim, as workers do.
    #[arg(long)]
    pub together: bool,
    /// Passed on to `taskstore bench`, such as --with=--shared-client.
    #[arg(long, allow_hyphen_values = true)]
    pub with: Vec<String>,
}

/// The figures of one turn, of the store or of Redis.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Turn {
    pub cycles_per_second: f64,
    /// Processor time of all servers for 1,000 cycles, in milliseconds.
    pub processor_ms_per_1000: f64,
    errors: u64,
}

pub async fn main(settings: &Settings) -> Result<()> {
    ensure!(settings.rounds > 0, "--rounds must be above 0");
    let programs = match settings.program.is_empty() {
        true => vec![
            programs::compile_as(Build::Image, &[NODE])
                .await?
                .join(NODE),
        ],
        false => settings.program.clone(),
    };
    if settings.rules {
        return rules::compare(&programs[0], settings).await;
    }
    host::bring(&[("redis-server", "redis-server")]).await?;
    println!(
        "{:>7}  {:<32} {:>9} {:>8} {:>14}",
        "clients", "", "cycles/s", "ratio", "CPU ms/1,000"
    );
    for clients in &settings.clients {
        let mut peer = Vec::new();
        let mut own = vec![Vec::new(); programs.len()];
        for _ in 0..settings.rounds {
            peer.push(redis::turn(settings, *clients).await?);
            for (program, turns) in programs.iter().zip(&mut own) {
                turns.push(taskstore(program, settings, *clients, &[]).await?);
            }
        }
        let peer = median(&peer);
        row(*clients, "Redis, 2 replicas", peer, peer);
        for (program, turns) in programs.iter().zip(&own) {
            let name = match programs.len() {
                1 => "TaskStore, three members".to_owned(),
                _ => program.display().to_string(),
            };
            row(*clients, &name, median(turns), peer);
        }
    }
    Ok(())
}

fn row(clients: usize, name: &str, turn: Turn, peer: Turn) {
    let ratio = turn.cycles_per_second / peer.cycles_per_second;
    let name = &name[name.ceil_char_boundary(name.len().saturating_sub(32))..];
    println!(
        "{clients:>7}  {name:<32} {:>9.0} {ratio:>8.2} {:>14.0}",
        turn.cycles_per_second, turn.processor_ms_per_1000
    );
}

/// The turn with the median speed.
fn median(turns: &[Turn]) -> Turn {
    let mut turns = turns.to_vec();
    turns.sort_by(|a, b| a.cycles_per_second.total_cmp(&b.cycles_per_second));
    turns[turns.len() / 2]
}

async fn taskstore(
    store: &Path,
    settings: &Settings,
    clients: usize,
    more: &[&str],
) -> Result<Turn> {
    let mut bench = program(store, ["bench", "--json", "--rows=cycle"]);
    bench
        .arg(format!("--clients={clients}"))
        .arg(format!("--seconds={}", settings.seconds))
        .arg(format!("--payload-bytes={}", settings.payload_bytes))
        .arg("--dir")
        .arg(&settings.dir)
        .args(settings.together.then_some("--together"))
        .args(&settings.with)
        .args(more);
    let text = output(&mut bench).await?;
    let turn: Turn = serde_json::from_str(&text).with_context(|| format!("read {text:?}"))?;
    if turn.errors > 0 {
        say(&format!("{} calls failed", turn.errors));
    }
    Ok(turn)
}
