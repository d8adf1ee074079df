//! Runs the simulator, and tests the simulator itself: it must find each bug of `e2e/sim/planted.yaml`.

use crate::build::cache;
use crate::build::cargo::{cargo, target_dir, workspace};
use crate::build::tasks::optimized_sim;
use crate::process::{output, succeeded};
use crate::progress::{say, step};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const BUGS: &str = "e2e/sim/planted.yaml";
/// Selects a bug in the copy of the workspace.
const SELECTED_BUG: &str = "TASKSTORE_BUG";
const SAMPLE_SEEDS: &str = "2";
/// One of the seeds from 1 to this must find each bug.
const SEEDS_PER_BUG: u64 = 200;

#[derive(Deserialize)]
struct Bug {
    name: String,
    /// The invariant whose check must find it.
    violates: Option<String>,
    /// Runs before the search, which can take half an hour of CPU time for one bug.
    seed: Option<u64>,
    edits: Vec<Edit>,
}

impl Bug {
    /// Returns the first seed in the simulator's report that violates the expected invariant.
    fn found_in(&self, report: &str) -> Option<String> {
        let heading = format!("Violated {}", self.violates.as_deref().unwrap_or_default());
        let mut lines = report.lines().skip_while(|it| !it.starts_with(&heading));
        let (_, seed) = lines.find_map(|line| line.split_once("cargo sim --seed "))?;
        Some(seed.to_owned())
    }
}

#[derive(Deserialize)]
struct Edit {
    file: PathBuf,
    find: String,
    replace: String,
}

/// Runs the sample of seeds that `seed` chooses, or a search that must reach every milestone without one.
pub async fn search(seed: Option<String>) -> Result<()> {
    let mut sim = match seed {
        Some(seed) => {
            let [a, b, c, d, ..] = *blake3::hash(seed.as_bytes()).as_bytes();
            let first = u32::from_le_bytes([a, b, c, d]).to_string();
            cargo(&["sim", "--seed", &first, "--seeds", SAMPLE_SEEDS])
        }
        None => {
            let mut search = optimized_sim();
            search.args(["--minutes=5", "--all-milestones"]);
            search
        }
    };
    succeeded(&mut sim).await
}

pub async fn find_planted_bugs() -> Result<()> {
    let bugs = read_bugs()?;
    let (copy, target) = (cache::root()?.join("planted"), target_dir().await?);
    copy_tree(workspace(), &copy, &plant(&bugs)?)?;
    let sim = |arguments: &[&str]| {
        let mut sim = optimized_sim();
        // The copy shares the checkout's dependencies. Any wrapper makes cargo keep its own crates apart.
        sim.args(arguments)
            .current_dir(&copy)
            .env("CARGO_TARGET_DIR", &target)
            .env("RUSTC_WORKSPACE_WRAPPER", "env");
        sim
    };
    step(
        "Build the simulator with the bugs",
        output(&mut sim(&["--help"])),
    )
    .await?;
    let find = async |bug: &Bug| -> Result<Option<String>> {
        let known = bug.seed.map(|seed| (seed, 1));
        for (first, seeds) in known.into_iter().chain([(1, SEEDS_PER_BUG)]) {
            let (first, seeds) = (first.to_string(), seeds.to_string());
            let mut search = sim(&["--seed", &first, "--seeds", &seeds, "--fail-fast"]);
            let report = search.env(SELECTED_BUG, &bug.name).output().await?.stdout;
            if let Some(seed) = bug.found_in(&String::from_utf8_lossy(&report)) {
                return Ok(Some(seed));
            }
        }
        Ok(None)
    };
    let (mut missed, mut controls) = (Vec::new(), BTreeSet::new());
    for bug @ Bug { name, .. } in &bugs {
        let Some(seed) = find(bug).await? else {
            say(&format!("{name}: not found"));
            missed.push(name);
            continue;
        };
        say(&format!("{name}: found by seed {seed}"));
        if controls.insert(seed.clone()) {
            let control = output(&mut sim(&["--seed", &seed])).await;
            control.with_context(|| format!("seed {seed} also fails without {name}"))?;
        }
    }
    ensure!(missed.is_empty(), "the simulator missed {missed:?}");
    Ok(())
}

fn read_bugs() -> Result<Vec<Bug>> {
    let text = fs::read_to_string(workspace().join(BUGS))?;
    serde_norway::from_str(&text).context(BUGS)
}

/// Returns the edited files by their absolute paths.
fn plant(bugs: &[Bug]) -> Result<BTreeMap<PathBuf, String>> {
    let mut files = BTreeMap::new();
    for Bug { name, edits, .. } in bugs {
        let is_selected = format!("std::env::var({SELECTED_BUG:?}).is_ok_and(|it| it == {name:?})");
        for Edit {
            file,
            find,
            replace,
        } in edits
        {
            let path = workspace().join(file);
            let text = files
                .remove(&path)
                .map_or_else(|| fs::read_to_string(&path), Ok)?;
            ensure!(
                text.matches(find).count() == 1,
                "{BUGS}: {name} needs exactly one {find:?} in {file:?}"
            );
            files.insert(
                path,
                text.replace(find, &replace.replace("BUG", &is_selected)),
            );
        }
    }
    Ok(files)
}

/// Writes only the files that differ, so that cargo rebuilds little.
fn copy_tree(from: &Path, to: &Path, edited: &BTreeMap<PathBuf, String>) -> Result<()> {
    let is_source = |name: &std::ffi::OsStr| {
        ![".git", "target", "node_modules"]
            .iter()
            .any(|it| name == *it)
    };
    fs::create_dir_all(to)?;
    for stale in fs::read_dir(to)? {
        let stale = stale?;
        if is_source(&stale.file_name()) && !from.join(stale.file_name()).exists() {
            fs::remove_file(stale.path()).or_else(|_| fs::remove_dir_all(stale.path()))?;
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to, kind) = (entry.path(), to.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() && is_source(&entry.file_name()) {
            copy_tree(&from, &to, edited)?;
        } else if kind.is_file() {
            let content = edited.get(&from).map(|text| text.clone().into_bytes());
            let content = content.map_or_else(|| fs::read(&from), Ok)?;
            if fs::read(&to).ok().as_ref() != Some(&content) {
                fs::write(to, content)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_still_fits_the_code() {
        assert!(!plant(&read_bugs().unwrap()).unwrap().is_empty());
    }

    #[test]
    fn known_seeds_are_part_of_the_search() {
        for Bug { name, seed, .. } in read_bugs().unwrap() {
            let is_searched = |seed| (1..=SEEDS_PER_BUG).contains(&seed);
            assert!(seed.is_none_or(is_searched), "{name}");
        }
    }
}
