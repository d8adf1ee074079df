//! `cargo soak`: runs three members and a standby under a mixed workload and seeded faults, and checks that the store
//! stays correct and that its resource usage stays flat.
//!
//! ```text
//! schedule ─▶ faults, maintenance ─▶ members ◀─ store ◀─ workload ─▶ verdict::ledger
//!                                       └─▶ sampler ─▶ journal ─▶ verdict::growth ─▶ report
//! ```
//!
//! `run` drives all of them. `schedule` and `verdict` are pure. `plant` causes failures, to test the test.

mod faults;
mod flood;
mod journal;
mod maintenance;
mod members;
mod plant;
mod plot;
mod report;
mod run;
mod sampler;
mod schedule;
mod standby;
mod store;
mod verdict;
mod volume;
mod wait;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser;
use load::build;

use journal::Journal;
use plant::Plant;
use report::Report;

/// Each replacement takes a new loopback address, and a longer run would use them up.
const MINUTES_MAX: u64 = 720;

/// Run three members under a mixed workload and faults, and check correctness and resource growth.
#[derive(Parser, Debug)]
#[command(bin_name = "cargo soak")]
struct Options {
    /// Duration of the run. Growth is judged from 10 minutes on.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=MINUTES_MAX))]
    minutes: u64,
    /// Seed for the fault schedule [default: random]
    #[arg(long)]
    seed: Option<String>,
    /// A binary to test, instead of a release build of this checkout. `taskstore-soak-member` reports its live heap,
    /// and `taskstore` does not.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Directory for temporary data. Needs 4 GiB.
    #[arg(long, default_value = "/var/tmp")]
    dir: PathBuf,
    /// Directory for the report, the samples and the members' logs.
    #[arg(long, default_value = "target/soak")]
    report_dir: PathBuf,
    /// Cause a failure, to check that the soak test detects it.
    #[arg(long, value_enum)]
    plant: Option<Plant>,
}

impl Options {
    fn duration(&self) -> Duration {
        Duration::from_mins(self.minutes)
    }

    /// Returns the command that repeats this run.
    fn rerun(&self, seed: &str) -> String {
        let mut line = format!(
            "cargo soak --minutes {} --seed {}",
            self.minutes,
            quoted(seed)
        );
        if let Some(binary) = &self.binary {
            line += &format!(" --binary {}", quoted(&binary.to_string_lossy()));
        }
        if let Some(plant) = self.plant {
            line += &format!(" --plant {plant}");
        }
        line
    }
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let options = Options::parse();
    let random = || format!("{:08x}", fastrand::u32(..));
    let seed = options.seed.clone().unwrap_or_else(random);
    let rerun = options.rerun(&seed);
    let report_dir = &options.report_dir;
    std::fs::create_dir_all(report_dir)
        .with_context(|| format!("cannot create --report-dir {}", report_dir.display()))?;
    let binary = match &options.binary {
        Some(binary) => std::fs::canonicalize(binary)
            .with_context(|| format!("cannot find --binary {}", binary.display()))?,
        None => build::as_in_image("taskstore-soak-member").await?,
    };
    eprintln!("{rerun}");
    let journal = Journal::new();
    let failures = run::run(&options, &binary, &seed, &journal).await?;
    let report = Report::new(journal.finish(), failures, rerun);
    let path = report.write(report_dir);
    print!("{}", report.summary());
    println!("Report: {}", path?.display());
    Ok(match report.has_passed() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// Quotes a word for a shell, if necessary.
fn quoted(word: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "-_./".contains(char);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rerun_line_repeats_the_options() {
        let given = ["soak", "--minutes=3", "--binary=/a b", "--plant=lost-write"];
        assert_eq!(
            Options::parse_from(given).rerun("it's"),
            r"cargo soak --minutes 3 --seed 'it'\''s' --binary '/a b' --plant lost-write"
        );
    }
}
