//! `cargo advisories`: checks `Cargo.lock` against the RustSec advisory database.
//!
//! This is not part of `cargo verify`, because its result changes without a commit.

use crate::build::cache::{self, Key};
use crate::build::cargo::workspace;
use crate::build::conda;
use crate::process::{find, program, succeeded};
use crate::progress::step;
use anyhow::Result;
use std::fs;
use std::path::PathBuf;

const AUDIT: &str = "cargo-audit";
const PACKAGE: &str = "cargo-audit=0.22.1";

#[derive(clap::Args, Debug)]
pub struct Options {
    /// Passed to `cargo audit`, such as `--db DIR --no-fetch` for a local copy of the database
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Fails on a vulnerability. Unmaintained and yanked crates are warnings.
pub async fn check(options: &Options) -> Result<()> {
    let mut audit = program(cargo_audit().await?, ["audit"]);
    audit.args(&options.arguments).current_dir(workspace());
    succeeded(&mut audit).await
}

async fn cargo_audit() -> Result<PathBuf> {
    if let Some(installed) = find(AUDIT) {
        return Ok(installed);
    }
    let key = Key::default().text(PACKAGE);
    let dir = cache::entry("conda", AUDIT, &key, async |fresh| {
        let environment = fresh.join("environment");
        let install = conda::install(&environment, &[PACKAGE]);
        let binaries = step("Fetch cargo-audit (once)", install).await?;
        fs::copy(binaries.join(AUDIT), fresh.join(AUDIT))?;
        Ok(fs::remove_dir_all(environment)?)
    })
    .await?;
    Ok(dir.join(AUDIT))
}
