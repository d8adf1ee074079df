//! Fuzzes each target in a child process, and reports the results.

use std::env;
use std::fs::{self, File};
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::process::{self, Command};
use std::thread;

use anyhow::{Context, Result, bail};
use clap::Parser;
use clap::builder::PossibleValuesParser;

use crate::{TARGETS, Target};

/// With this variable, the binary is a plain libFuzzer binary for that target.
const TARGET: &str = "TASKSTORE_FUZZ";

/// Fuzz the parsers and the state machine
#[derive(Parser)]
struct Options {
    /// Targets to fuzz [default: all]
    #[arg(value_parser = PossibleValuesParser::new(TARGETS.iter().map(|it| it.name)))]
    targets: Vec<String>,
    /// Time per target
    #[arg(long, default_value = "300")]
    seconds: NonZeroU32,
    /// Targets to fuzz concurrently
    #[arg(long, default_value_t = thread::available_parallelism().unwrap_or(NonZeroUsize::MIN))]
    jobs: NonZeroUsize,
    /// Directory for corpora, logs and failing inputs
    #[arg(long, default_value = "target/fuzzer")]
    dir: PathBuf,
}

/// Returns the target of a child. The parent runs its children and exits.
pub fn target_or_exit() -> &'static Target {
    if let Ok(name) = env::var(TARGET) {
        return Target::named(&name).expect("a known target");
    }
    let options = &Options::parse();
    let names = &options.targets;
    let is_chosen = |it: &&Target| names.is_empty() || names.iter().any(|name| name == it.name);
    let mut has_failed = false;
    for batch in Vec::from_iter(TARGETS.iter().filter(is_chosen)).chunks(options.jobs.get()) {
        thread::scope(|scope| {
            let runs = Vec::from_iter(batch.iter().map(|it| scope.spawn(|| fuzz(it, options))));
            for (target, run) in batch.iter().zip(runs) {
                let result = run.join().expect("a panic aborts");
                has_failed |= result.is_err();
                let report = result.unwrap_or_else(|error| format!("FAILED: {error:#}"));
                println!("{:<14} {report}", target.name);
            }
        });
    }
    process::exit(has_failed.into())
}

/// Returns libFuzzer's last status line.
fn fuzz(target: &Target, options: &Options) -> Result<String> {
    let (name, dir) = (target.name, options.dir.join(target.name));
    let (corpus, log_path) = (dir.join("corpus"), dir.join("log"));
    fs::create_dir_all(&corpus)?;
    for (number, seed) in (target.seeds)().iter().enumerate() {
        fs::write(corpus.join(format!("seed-{number}")), seed)?;
    }
    // Some targets write files for every input.
    let scratch = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
    let status = Command::new(env::current_exe()?)
        .env(TARGET, name)
        .env("TMPDIR", scratch.path())
        .args(["-max_len=16384", "-timeout=20", "-print_funcs=0"])
        .arg(format!("-max_total_time={}", options.seconds))
        .arg(format!("-artifact_prefix={}/", dir.display()))
        .arg(corpus)
        .stderr(File::create(&log_path)?)
        .status()?;
    let log = String::from_utf8_lossy(&fs::read(&log_path)?).into_owned();
    if status.success() {
        let done = log.lines().rfind(|line| line.contains("\tDONE"));
        return Ok(done.context("libFuzzer did not finish")?.into());
    }
    let end = log.rsplit("\n#").next().unwrap_or_default();
    let mut lines = end.lines();
    match lines.find_map(|line| line.split_once("Test unit written to ")) {
        Some((_, input)) => bail!("{end}To replay it: {TARGET}={name} cargo xtask fuzz {input}"),
        None => bail!("{status}: see {}", log_path.display()),
    }
}
