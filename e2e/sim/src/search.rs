//! Runs seeds on all cores, each in a child process, and reports the results.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::ValueEnum;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::checks::{Invariant, Violation};
use crate::disk::crash_points::Coverage;
use crate::lock;
use crate::run::Outcome;
use crate::timeline::Milestone;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);
const TMPFS: &str = "/dev/shm";

/// Whether to start another seed, given how many have started and the results so far.
type Continues = dyn Fn(u64, &Summary) -> bool + Sync;

pub struct Search {
    pub first_seed: u64,
    pub continues: Box<Continues>,
    /// Seeds that are a multiple of this run twice, to test determinism.
    pub replay_one_in: u64,
    pub is_verbose: bool,
    pub stops_at_failure: bool,
}

#[derive(Default)]
pub struct Summary {
    pub seeds: u64,
    replays: u64,
    simulated: Duration,
    cpu: Duration,
    faults: u64,
    pub failures: u64,
    /// How many seeds reached each milestone.
    pub reached: BTreeMap<Milestone, u64>,
    pub steps: Coverage,
}

impl Summary {
    pub fn unreached(&self) -> Vec<Milestone> {
        let all = Milestone::value_variants().iter().copied();
        all.filter(|it| !self.reached.contains_key(it)).collect()
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.simulated.as_secs_f64() / 3600.0;
        let cpu_minutes = self.cpu.as_secs_f64() / 60.0;
        write!(
            f,
            "{} seeds ({} replayed), {hours:.2} simulated hours in {cpu_minutes:.1} CPU minutes, {} faults, {} failures",
            self.seeds, self.replays, self.faults, self.failures
        )
    }
}

impl Search {
    pub fn run(self) -> Result<Summary> {
        let (started, summary) = (Mutex::new(0), Mutex::new(Summary::default()));
        let reported = Mutex::new(Instant::now());
        let work = |cpu| -> Result<()> {
            // Children inherit this. Their threads take turns, which is much faster on one core.
            let mut own = CpuSet::new();
            own.set(cpu);
            sched_setaffinity(None, &own)?;
            let next = || {
                let mut started = lock(&started);
                let seed = self.first_seed.wrapping_add(*started);
                let continues = (self.continues)(*started, &lock(&summary));
                *started += u64::from(continues);
                continues.then_some(seed)
            };
            while let Some(seed) = next() {
                let mut outcome = run_child(seed, self.is_verbose)?;
                let is_replayed = seed.is_multiple_of(self.replay_one_in);
                if is_replayed && let Some(violation) = differ(&outcome, &run_child(seed, false)?) {
                    outcome.violation = Some(violation);
                }
                let summary = &mut *lock(&summary);
                summary.replays += u64::from(is_replayed);
                record(summary, seed, outcome);
                if self.stops_at_failure && summary.failures > 0 {
                    break;
                }
                if lock(&reported).elapsed() >= PROGRESS_INTERVAL {
                    *lock(&reported) = Instant::now();
                    eprintln!("{summary}");
                }
            }
            Ok(())
        };
        let allowed = sched_getaffinity(None)?;
        let cpus = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu));
        let cpus = cpus.take(std::thread::available_parallelism()?.get());
        std::thread::scope(|scope| {
            let workers = Vec::from_iter(cpus.map(|cpu| scope.spawn(move || work(cpu))));
            let mut results = workers.into_iter().map(|worker| worker.join());
            results.try_for_each(|result| result.expect("a worker does not panic"))
        })?;
        Ok(std::mem::take(&mut *lock(&summary)))
    }
}

fn run_child(seed: u64, is_verbose: bool) -> Result<Outcome> {
    let dir = match Path::new(TMPFS).is_dir() {
        true => tempfile::tempdir_in(TMPFS)?,
        false => tempfile::tempdir()?,
    };
    // Unlike the binary's path, this survives a rebuild during a search.
    let mut child = Command::new("/proc/self/exe");
    child.args(["--child", "--seed", &seed.to_string()]);
    child.args(is_verbose.then_some("--verbose"));
    if is_verbose {
        child.stderr(Stdio::inherit());
    }
    let output = child.current_dir(&dir).output()?;
    if !output.status.success() {
        let (status, stderr) = (output.status, String::from_utf8_lossy(&output.stderr));
        let violation = Invariant::NoCrash.broken(format!("the run ended with {status}\n{stderr}"));
        return Ok(Outcome {
            violation: Some(violation),
            ..Outcome::default()
        });
    }
    serde_json::from_slice(&output.stdout).with_context(|| format!("the outcome of seed {seed}"))
}

fn differ(first: &Outcome, second: &Outcome) -> Option<Violation> {
    let pairs = first.digests.iter().zip(&second.digests);
    let equal_seconds = pairs.take_while(|(a, b)| a == b).count();
    let detail = format!("two runs differ after {equal_seconds} simulated seconds");
    (first.digests != second.digests).then(|| Invariant::Determinism.broken(detail))
}

fn record(summary: &mut Summary, seed: u64, outcome: Outcome) {
    summary.seeds += 1;
    summary.simulated += outcome.simulated;
    summary.cpu += outcome.cpu;
    summary.faults += outcome.faults;
    summary.steps.add(outcome.steps);
    for milestone in outcome.reached {
        *summary.reached.entry(milestone).or_default() += 1;
    }
    if let Some(Violation {
        invariant, detail, ..
    }) = outcome.violation
    {
        summary.failures += 1;
        outcome.timeline.iter().for_each(|line| println!("{line}"));
        println!(
            "\nViolated {invariant:?}: {invariant}\n  {detail}\nTo replay it: cargo sim --seed {seed}\n"
        );
    }
}
