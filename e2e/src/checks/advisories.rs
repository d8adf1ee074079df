//! `cargo xtask advisories`: checks `Cargo.lock` against the RustSec advisory database.
//!
//! This is not part of `cargo verify`, because its result changes without a commit.

use crate::build::cargo::workspace;
use crate::build::tools;
use crate::process::{program, succeeded};
use anyhow::Result;

#[derive(clap::Args, Debug)]
pub struct Options {
    /// Passed to `cargo audit`, such as `--db DIR --no-fetch` for a local copy of the database
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Fails on a vulnerability. Unmaintained and yanked crates are warnings.
pub async fn check(options: &Options) -> Result<()> {
    let mut audit = program(
        tools::cargo_subcommand("cargo-audit", "0.22.1").await?,
        ["audit"],
    );
    audit.args(&options.arguments).current_dir(workspace());
    succeeded(&mut audit).await
}
