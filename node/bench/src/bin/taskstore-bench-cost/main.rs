//! `cargo bench-cost`: counts the work per request. Unlike timings, counts show a gain of a few percent.
//!
//! Clients create, claim and complete 1 KiB tasks. Each setup runs twice: under Callgrind for instructions and calls,
//! and natively for context switches. Fuller Raft entries make a request cheaper, so compare only runs with a similar
//! number of commands per entry.

mod callgrind;
mod profile;
mod report;
mod store;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use futures::future::try_join_all;
use load::build;
use tokio::time::sleep;

use self::callgrind::Callgrind;
use self::report::Column;
use self::store::{Load, Totals};

/// Count instructions, allocations, system calls and context switches per request. Needs valgrind and strace.
#[derive(Parser, Debug)]
#[command(bin_name = "cargo bench-cost")]
struct Options {
    /// A `taskstore` binary to measure instead of a release build of this checkout. Without symbols, only its totals
    /// are shown.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Setups to measure.
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Setup::Dev, Setup::Cluster])]
    setups: Vec<Setup>,
    /// Numbers of concurrent clients, each measured separately.
    #[arg(long, value_delimiter = ',', default_values_t = [64, 1], value_parser = clap::value_parser!(u16).range(1..))]
    clients: Vec<u16>,
    /// Duration of each measurement under Callgrind, in seconds.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Data directory. Must be on a disk, not tmpfs.
    #[arg(long, default_value = "/var/tmp")]
    dir: PathBuf,
    /// Save the profiles in this existing directory, for callgrind_annotate or KCachegrind.
    #[arg(long, value_name = "DIR")]
    profiles: Option<PathBuf>,
    /// Fail if the leader needs more instructions per request than this.
    #[arg(long, value_name = "COUNT")]
    instructions_max: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Setup {
    /// `taskstore dev`: one member without TLS. Its client runs natively.
    Dev,
    /// Three members with TLS, and their client.
    Cluster,
}

const NATIVE_DURATION: Duration = Duration::from_secs(2);
/// A busy machine serves fewer requests, and each then bears more of the periodic work. So the lowest count is judged.
const ATTEMPTS: usize = 3;

#[tokio::main]
async fn main() -> Result<()> {
    let options = Options::parse();
    callgrind::check_tools().await?;
    let binary = match &options.binary {
        Some(binary) => binary.clone(),
        None => build::release_with_symbols().await?,
    };
    let binary = binary
        .canonicalize()
        .with_context(|| format!("cannot find {}", binary.display()))?;
    for setup in &options.setups {
        for clients in &options.clients {
            let mut lowest = u64::MAX;
            let limit = options.instructions_max.unwrap_or(u64::MAX);
            for _ in 0..ATTEMPTS {
                lowest = lowest.min(print_table(&options, &binary, *setup, *clients).await?);
                if lowest <= limit {
                    break;
                }
            }
            ensure!(
                lowest <= limit,
                "a request takes {lowest} instructions, and the limit is {limit}"
            );
        }
    }
    Ok(())
}

/// Returns the leader's instructions per request.
async fn print_table(options: &Options, binary: &Path, setup: Setup, clients: u16) -> Result<u64> {
    let dir = options
        .dir
        .join(format!("taskstore-cost-{}", std::process::id()));
    fs::create_dir(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let columns = tokio::select! {
        columns = measure(options, binary, &dir, setup, clients) => columns,
        _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("interrupted")),
    };
    let removed = fs::remove_dir_all(&dir);
    let columns = columns?;
    println!("{}", report::table(clients, &columns));
    removed.with_context(|| format!("cannot remove {}", dir.display()))?;
    Ok(columns[0].instructions_per_request())
}

async fn measure(
    options: &Options,
    binary: &Path,
    dir: &Path,
    setup: Setup,
    clients: u16,
) -> Result<Vec<Column>> {
    let load = Load::start(setup, binary, binary, &dir.join("native"), clients).await?;
    let (native, before) = (load.totals().await?, context_switches(&load)?);
    sleep(NATIVE_DURATION).await;
    let (native, after) = (
        load.totals().await?.since(native)?,
        context_switches(&load)?,
    );
    drop(load);

    let callgrind = Callgrind::new(binary, dir)?;
    let client = match setup {
        Setup::Dev => binary,
        Setup::Cluster => callgrind.wrapper(),
    };
    let load = Load::start(
        setup,
        callgrind.wrapper(),
        client,
        &dir.join("profiled"),
        clients,
    )
    .await?;
    // Both scrapes come first, so that their delays cancel out.
    let start: Totals = load.totals().await?;
    try_join_all(load.processes.iter().map(|(_, pid)| callgrind.reset(*pid))).await?;
    sleep(Duration::from_secs(options.seconds.into())).await;
    let profiled = load.totals().await?.since(start)?;
    let files = try_join_all(load.processes.iter().map(|(_, pid)| callgrind.dump(*pid))).await?;

    let mut columns = Vec::new();
    for (index, ((name, _), file)) in load.processes.iter().zip(files).enumerate() {
        if let Some(profiles) = &options.profiles {
            let copy = profiles.join(format!("callgrind.{name}.{clients}"));
            fs::copy(&file, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
        }
        columns.push(Column {
            name,
            profile: profile::parse(&fs::read_to_string(file)?)?,
            profiled,
            context_switches: after[index].saturating_sub(before[index]),
            native,
        });
    }
    Ok(columns)
}

/// Returns the context switches of each process, summed over its threads.
fn context_switches(load: &Load) -> Result<Vec<u64>> {
    let of = |pid: u32| {
        let mut switches = 0;
        for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
            // The thread may have just ended.
            let status = fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
            for (_, count) in status
                .lines()
                .filter_map(|line| line.split_once("voluntary_ctxt_switches:"))
            {
                switches += count.trim().parse::<u64>()?;
            }
        }
        Ok(switches)
    };
    load.processes.iter().map(|(_, pid)| of(*pid)).collect()
}
