//! Lints the GitHub workflows, and checks that the jobs that gate a release leave out no check.

use crate::build::cargo::workspace;
use crate::build::tools;
use crate::process::{program, succeeded};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

const VERIFY_ALL: &str = "verify-all.yml";

pub async fn check(checks: BTreeSet<&str>) -> Result<()> {
    let dir = workspace().join(".github/workflows");
    let mut lint = program(tools::actionlint().await?, ["-shellcheck="]);
    // actionlint finds the files by itself only in a git checkout.
    for file in fs::read_dir(&dir)? {
        lint.arg(file?.path());
    }
    succeeded(lint.current_dir(workspace())).await?;

    let workflow: Value = serde_norway::from_slice(&fs::read(dir.join(VERIFY_ALL))?)?;
    let jobs = workflow["jobs"]["verify"]["strategy"]["matrix"]["checks"].as_array();
    let jobs = jobs.with_context(|| format!("{VERIFY_ALL} has no matrix of checks"))?;
    let jobs = jobs.iter().filter_map(Value::as_str);
    let listed: BTreeSet<&str> = jobs.flat_map(str::split_whitespace).collect();
    ensure!(
        listed == checks,
        "{VERIFY_ALL} lacks the checks {:?}, and has the unknown checks {:?}",
        &checks - &listed,
        &listed - &checks
    );
    Ok(())
}
