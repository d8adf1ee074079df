//! Lints the GitHub workflows, and checks that their jobs leave out no check.

use crate::build::cargo::workspace;
use crate::build::tools;
use crate::process::{program, succeeded};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

/// `expected` has the checks that the matrix of each workflow must run.
pub async fn check(expected: &[(&str, BTreeSet<&str>)]) -> Result<()> {
    let dir = workspace().join(".github/workflows");
    let mut lint = program(tools::actionlint().await?, ["-shellcheck="]);
    // actionlint finds the files by itself only in a git checkout.
    for file in fs::read_dir(&dir)? {
        lint.arg(file?.path());
    }
    succeeded(lint.current_dir(workspace())).await?;

    for (file, checks) in expected {
        let workflow: Value = serde_norway::from_slice(&fs::read(dir.join(file))?)?;
        let jobs = workflow["jobs"]["verify"]["strategy"]["matrix"]["checks"].as_array();
        let jobs = jobs.with_context(|| format!("{file} has no matrix of checks"))?;
        let jobs = jobs.iter().filter_map(Value::as_str);
        let listed: BTreeSet<&str> = jobs.flat_map(str::split_whitespace).collect();
        ensure!(
            listed == *checks,
            "{file} lacks the checks {:?}, and has the unknown checks {:?}",
            checks - &listed,
            &listed - checks
        );
    }
    Ok(())
}
