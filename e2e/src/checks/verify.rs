//! `cargo verify`: runs all checks, or the named ones, and prints a summary.

use crate::build::baseline;
use crate::checks::catalog::{Check, Coverage, Lane, Needs, checks};
use crate::checks::cgroup_v2;
use crate::checks::passed::Passed;
use crate::process::in_background;
use crate::skips::{self, Outcome, Policy, Skip, Skipped, Verdict};
use anyhow::{Result, bail};
use clap::Args;
use std::process::ExitCode;
use std::time::{Duration, Instant};

#[derive(Args, Debug)]
pub struct Selection {
    /// Checks to run [default: all]
    #[arg(value_parser = check_name)]
    pub checks: Vec<String>,
    /// Run all e2e tests and all iterations of the randomized tests, as before a release. An unexcused skip fails.
    /// Checks that have passed with the same files run only if they are named
    #[arg(long)]
    pub all: bool,
    /// Let --all pass if this machine cannot run the named check or part, such as ipv6. Repeatable
    #[arg(long, value_name = "NAME", requires = "all")]
    pub excuse: Vec<String>,
    /// Skip the checks that need root: the cluster and its images
    #[arg(long, conflicts_with = "all")]
    pub no_cluster: bool,
    /// Seed for the randomized tests and the sample of e2e tests
    #[arg(long)]
    pub seed: Option<String>,
    /// List the checks and exit
    #[arg(long)]
    pub list: bool,
}

impl Selection {
    /// Returns why this selection skips one of its checks.
    fn skips(&self, check: &Check) -> Option<Skipped> {
        if self.no_cluster && check.needs.contains(&Needs::Root) {
            return Some(Skipped("it needs root"));
        }
        let is_prebuilt = check.name == "upgrade" && baseline::is_given();
        let is_wanted = self.all || !self.checks.is_empty() || is_prebuilt;
        (check.needs.contains(&Needs::Time) && !is_wanted)
            .then_some(Skipped("it runs with --all or by name"))
    }

    fn policy(&self) -> Policy<'_> {
        match self.all {
            true => Policy::DenyExcept(&self.excuse),
            false => Policy::Allow,
        }
    }

    async fn run_each(&self, checks: Vec<&Check>, coverage: &Coverage) -> Result<Vec<Finished>> {
        let mut finished = Vec::new();
        for check in checks {
            finished.push(match self.all {
                true => self.resume(check, coverage).await?,
                false => self.run(check, coverage).await,
            });
        }
        Ok(finished)
    }

    async fn resume(&self, check: &Check, coverage: &Coverage) -> Result<Finished> {
        let passed = Passed::of(check).await?;
        let earlier = passed.earlier().filter(|_| self.checks.is_empty());
        let earlier = earlier.map(|parts| Outcome::of(check.name, &Ok(()), parts, self.policy()));
        if let Some(outcome) = earlier.filter(|it| it.verdict != Verdict::Failed) {
            return Ok(Finished {
                name: check.name,
                took: None,
                outcome,
            });
        }
        passed.forget()?;
        let finished = self.run(check, coverage).await;
        if let Verdict::Passed | Verdict::PartlySkipped = finished.outcome.verdict {
            passed.record(finished.outcome.excused.clone()).await?;
        }
        Ok(finished)
    }

    async fn run(&self, check: &Check, coverage: &Coverage) -> Finished {
        eprintln!("== {}: {}", check.name, check.what);
        let start = Instant::now();
        let result = match self.skips(check) {
            Some(reason) => Err(reason.into()),
            None => (check.run)(coverage.clone()).await,
        };
        let parts = match check.lane {
            Lane::Background => Vec::new(),
            Lane::Foreground | Lane::Alone => skips::take(),
        };
        let outcome = Outcome::of(check.name, &result, parts, self.policy());
        match result {
            Err(reason) if reason.is::<Skipped>() => eprintln!("{} skipped: {reason}", check.name),
            Err(error) => eprintln!("{} failed: {error:#}", check.name),
            Ok(()) => {}
        }
        if outcome.verdict == Verdict::Failed {
            if self.all {
                for Skip { name, .. } in &outcome.unexcused {
                    eprintln!("--all allows this skip only with --excuse '{name}'");
                }
            }
            eprintln!("To rerun it: cargo verify {} {coverage}", check.name);
        }
        Finished {
            name: check.name,
            took: Some(start.elapsed()),
            outcome,
        }
    }
}

struct Finished {
    name: &'static str,
    /// `None` if it passed in an earlier run.
    took: Option<Duration>,
    outcome: Outcome,
}

fn check_name(name: &str) -> Result<String> {
    if !checks().iter().any(|check| check.name == name) {
        bail!("unknown check; see --list");
    }
    Ok(name.to_owned())
}

pub async fn main(selection: &Selection) -> Result<ExitCode> {
    let all = checks();
    if selection.list {
        all.iter()
            .for_each(|check| println!("{:<13} {}", check.name, check.what));
        return Ok(ExitCode::SUCCESS);
    }
    let chosen = all.iter().filter(|check| {
        let is_redundant = check.name == "cgroup-v2" && cgroup_v2::is_native();
        (selection.checks.is_empty() && !is_redundant)
            || selection.checks.iter().any(|name| name == check.name)
    });
    let coverage = match (selection.all, &selection.seed) {
        (true, _) => Coverage::All,
        (false, Some(seed)) => Coverage::Sample(seed.clone()),
        (false, None) => Coverage::Sample(format!("{:08x}", fastrand::u32(..))),
    };
    let in_lane = |lane| Vec::from_iter(chosen.clone().filter(|check| check.lane == lane));
    let run = |lane| selection.run_each(in_lane(lane), &coverage);
    let (foreground, background) = match in_lane(Lane::Foreground).is_empty() {
        true => (Ok(Vec::new()), run(Lane::Background).await),
        false => tokio::join!(run(Lane::Foreground), in_background(run(Lane::Background))),
    };
    let (foreground, background) = (foreground?, background?);
    let alone = run(Lane::Alone).await?;

    let finished = Vec::from_iter(foreground.into_iter().chain(background).chain(alone));
    for Finished {
        name,
        took,
        outcome,
    } in &finished
    {
        let took = took.map_or("earlier".into(), |it| format!("{:.1} s", it.as_secs_f64()));
        println!("{name:<13} {took:>9}  {outcome}");
    }
    let count = |wanted| {
        finished
            .iter()
            .filter(|it| it.outcome.verdict == wanted)
            .count()
    };
    println!(
        "{} passed, {} failed, {} skipped, {} partly skipped",
        count(Verdict::Passed),
        count(Verdict::Failed),
        count(Verdict::Skipped),
        count(Verdict::PartlySkipped)
    );
    Ok(match count(Verdict::Failed) {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    })
}
