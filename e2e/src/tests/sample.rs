//! Chooses the e2e tests for `cargo verify`: the core tests, and a rotating sample of the others.

use crate::build::cache;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Tests of the product's main guarantees, which always run.
const CORE_TESTS: [&str; 8] = [
    "create",
    "scale-all-sizes",
    "leader-killed",
    "node-lost-member-replaced",
    "rolling-update",
    "namespace-lost-and-restored",
    "quorum-loss-recovery",
    "delete-and-create",
];
/// These wait for minutes, on timers of the product or the kubelet. No sample has them.
const SLOW_TESTS: [&str; 10] = [
    "app-released-under-pressure",
    "divergence-reported",
    "autoscaling-by-expansion",
    "large-store",
    "same-manifest-recovers",
    "same-manifest-second-site",
    "namespace-of-a-team",
    "namespace-with-roles-only",
    "ca-rotation",
    "secrets-deleted",
];
/// Sample sizes for tests that share the cluster, and for those that need it exclusively.
const SHARED: usize = 2;
const EXCLUSIVE: usize = 1;

#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub name: &'static str,
    pub is_exclusive: bool,
}

/// Returns the core tests and a sample. Tests that never ran on this machine come first, in seeded order, then the
/// least recently run.
pub fn choose(candidates: &[Candidate], history: &[String], seed: &str) -> Vec<&'static str> {
    let turn = |name: &str| {
        let last = history.iter().position(|one| one == name);
        (
            last.map_or(0, |index| index + 1),
            crate::sample::rank(name, seed),
        )
    };
    let mut others = candidates.to_vec();
    others.retain(|one| !CORE_TESTS.contains(&one.name) && !SLOW_TESTS.contains(&one.name));
    others.sort_by_key(|one| turn(one.name));
    let some = |is_exclusive: bool, count: usize| {
        let those = others
            .iter()
            .filter(move |one| one.is_exclusive == is_exclusive);
        those.take(count).map(|one| one.name)
    };
    let core = candidates.iter().map(|one| one.name);
    let core = core.filter(|name| CORE_TESTS.contains(name));
    core.chain(some(false, SHARED))
        .chain(some(true, EXCLUSIVE))
        .collect()
}

/// Returns the tests that ran on this machine, least recent first.
pub fn history() -> Result<Vec<String>> {
    let text = fs::read_to_string(history_file()?).unwrap_or_default();
    Ok(text.lines().map(str::to_owned).collect())
}

pub fn record_run(name: &str) -> Result<()> {
    let mut history = history()?;
    history.retain(|one| one != name);
    history.push(name.to_owned());
    let history_file = history_file()?;
    let dir = history_file.parent().context("the file has a parent")?;
    fs::create_dir_all(dir)?;
    fs::write(&history_file, history.join("\n") + "\n").context("record the test run")
}

fn history_file() -> Result<PathBuf> {
    Ok(cache::root()?.join("e2e-history"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::all;

    fn candidates() -> Vec<Candidate> {
        all().iter().map(|entry| entry.candidate()).collect()
    }

    #[test]
    fn core_tests_always_run() {
        let chosen = choose(&candidates(), &[], "any");
        assert!(CORE_TESTS.iter().all(|name| chosen.contains(name)));
        assert_eq!(chosen.len(), CORE_TESTS.len() + SHARED + EXCLUSIVE);
    }

    #[test]
    fn all_but_the_slow_tests_are_eventually_sampled() {
        let all = candidates();
        let mut history = Vec::new();
        let alone = all.iter().filter(|one| one.is_exclusive).count();
        let runs = alone.max(all.len() - alone).div_ceil(SHARED.min(EXCLUSIVE));
        for run in 0..runs {
            for name in choose(&all, &history, &run.to_string()) {
                history.retain(|one| one != name);
                history.push(name.to_owned());
            }
        }
        assert_eq!(history.len(), all.len() - SLOW_TESTS.len());
    }

    #[test]
    fn without_history_the_seed_decides() {
        let all = candidates();
        assert_eq!(choose(&all, &[], "a"), choose(&all, &[], "a"));
        assert_ne!(choose(&all, &[], "a"), choose(&all, &[], "b"));
    }
}
