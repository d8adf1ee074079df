//! Chooses the e2e tests for `cargo verify`: the core tests, and a rotating sample of the others.

use crate::cache;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Tests of the product's main guarantees, which always run.
const PROMISES: [&str; 10] = [
    "create",
    "all-sizes",
    "leader-killed",
    "node-lost-member-replaced",
    "rolling-change",
    "namespace-lost-and-restored",
    "majority-lost-and-recovered",
    "certificate-of-the-user",
    "sidecar-app-crashes-and-changes",
    "delete-and-create",
];
/// Sample sizes for tests that share the cluster, and for those that need it exclusively.
const SHARED: usize = 5;
const ALONE: usize = 3;

#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub name: &'static str,
    pub is_alone: bool,
}

/// Returns the core tests and a sample. Tests that never ran on this machine come first, in seeded order, then the
/// least recently run.
pub fn choose(candidates: &[Candidate], played: &[String], seed: &str) -> Vec<&'static str> {
    let turn = |name: &str| {
        let last = played.iter().position(|one| one == name);
        let chance = blake3::hash(format!("{seed} {name}").as_bytes());
        (last.map_or(0, |place| place + 1), *chance.as_bytes())
    };
    let mut others = candidates.to_vec();
    others.retain(|one| !PROMISES.contains(&one.name));
    others.sort_by_key(|one| turn(one.name));
    let some = |is_alone: bool, count: usize| {
        let those = others.iter().filter(move |one| one.is_alone == is_alone);
        those.take(count).map(|one| one.name)
    };
    let promises = candidates.iter().map(|one| one.name);
    let promises = promises.filter(|name| PROMISES.contains(name));
    promises
        .chain(some(false, SHARED))
        .chain(some(true, ALONE))
        .collect()
}

/// Returns the tests that ran on this machine, least recent first.
pub fn played() -> Result<Vec<String>> {
    let text = fs::read_to_string(list()?).unwrap_or_default();
    Ok(text.lines().map(str::to_owned).collect())
}

pub fn note(name: &str) -> Result<()> {
    let mut played = played()?;
    played.retain(|one| one != name);
    played.push(name.to_owned());
    let list = list()?;
    let folder = list.parent().context("the list is in a folder")?;
    fs::create_dir_all(folder)?;
    fs::write(&list, played.join("\n") + "\n").context("record the test run")
}

fn list() -> Result<PathBuf> {
    Ok(cache::root()?.join("stories-played"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::all;

    fn candidates() -> Vec<Candidate> {
        all().iter().map(|entry| entry.candidate()).collect()
    }

    #[test]
    fn every_promise_is_played_each_time() {
        let chosen = choose(&candidates(), &[], "any");
        assert!(PROMISES.iter().all(|name| chosen.contains(name)));
        assert_eq!(chosen.len(), PROMISES.len() + SHARED + ALONE);
    }

    #[test]
    fn every_other_story_has_its_turn() {
        let all = candidates();
        let mut played = Vec::new();
        let alone = all.iter().filter(|one| one.is_alone).count();
        let runs = alone.max(all.len() - alone).div_ceil(SHARED.min(ALONE));
        for run in 0..runs {
            for name in choose(&all, &played, &run.to_string()) {
                played.retain(|one| one != name);
                played.push(name.to_owned());
            }
        }
        assert_eq!(played.len(), all.len());
    }

    #[test]
    fn without_a_list_the_seed_decides() {
        let all = candidates();
        assert_eq!(choose(&all, &[], "a"), choose(&all, &[], "a"));
        assert_ne!(choose(&all, &[], "a"), choose(&all, &[], "b"));
    }
}
