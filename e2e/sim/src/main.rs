//! `cargo sim`: deterministic simulation of whole stores. The real operator, members and clients run in one OS process,
//! on simulated time, under overlapping faults. A seed decides everything, so it replays exactly.
//!
//! ```text
//! scenario ─┬─ user ───▶ kubernetes: API server ◀─▶ operator
//!           ├─ faults      └─ kubelets ─▶ members ─▶ disk, bucket
//!           ├─ admin ─────────────────────▶ │
//!           └─ workload ─▶ clients ───────▶ │
//!                            └─▶ history ◀──┘ ─▶ checks
//! ```
//!
//! `search` starts a child process for each seed, in which `run` boots the simulated operating system of `sim_os`.

mod admin;
mod bucket;
mod checks;
mod crashes;
mod disk;
mod drift;
mod faults;
mod healing;
mod kubernetes;
mod large_store;
mod plain_http;
mod promises;
mod recreation;
mod run;
mod scenario;
mod search;
mod sick_member;
mod steady_load;
mod store;
mod testbed;
mod timeline;
mod user;
mod workload;

use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Parser;

use self::search::{Search, Summary};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A search of this many seeds is expected to reach every milestone.
const THOROUGH_SEEDS: u64 = 500;

/// Simulate whole stores under faults, deterministically.
#[derive(Parser)]
#[command(bin_name = "cargo sim")]
struct Options {
    /// Run this seed, or start a search with it [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// Search this many consecutive seeds.
    #[arg(long, conflicts_with = "minutes")]
    seeds: Option<u64>,
    /// Search for this long.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..100_000))]
    minutes: Option<u64>,
    /// Then continue until every milestone is reached. Fails after 500 seeds.
    #[arg(long)]
    all_milestones: bool,
    /// Run one seed in this many twice, and compare the runs.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    replay_one_in: u64,
    /// End the search at the first failure.
    #[arg(long)]
    fail_fast: bool,
    /// Print the timeline and all logs during the run. RUST_LOG selects the logs.
    #[arg(long)]
    verbose: bool,
    /// Run the seed in this process and directory, as under a debugger, and print its outcome as JSON.
    #[arg(long, requires = "seed")]
    child: bool,
}

fn main() -> Result<ExitCode> {
    let options = Options::parse();
    ensure!(host::IS_SIMULATED, "run the simulator with `cargo sim`");
    let first = options.seed.unwrap_or_else(|| fastrand::u32(..).into());
    if options.child {
        run::run(first, options.verbose);
    }
    let ends_at = options
        .minutes
        .map(|it| Instant::now() + Duration::from_mins(it));
    let continues = move |started, summary: &Summary| {
        let is_requested = match ends_at {
            Some(ends_at) => Instant::now() < ends_at,
            None => started < options.seeds.unwrap_or(1),
        };
        let is_incomplete = started < THOROUGH_SEEDS && !summary.unreached().is_empty();
        is_requested || options.all_milestones && is_incomplete
    };
    let search = Search {
        first_seed: first,
        continues: Box::new(continues),
        replay_one_in: options.replay_one_in,
        is_verbose: options.verbose,
        stops_at_failure: options.fail_fast,
    };
    let summary = search.run()?;
    println!("Seeds that reached each milestone: {:?}", summary.reached);
    println!("{}", summary.steps);
    let unreached = summary.unreached();
    let is_weak = summary.seeds >= THOROUGH_SEEDS && !unreached.is_empty();
    if is_weak {
        println!("The faults are too weak. No seed reached: {unreached:?}");
    }
    println!("{summary}");
    Ok(ExitCode::from(u8::from(summary.failures > 0 || is_weak)))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Each simulated thread has a seeded generator, so `fastrand` is deterministic in a run.
fn pick<T: Clone>(from: &[T]) -> T {
    from[fastrand::usize(..from.len())].clone()
}
