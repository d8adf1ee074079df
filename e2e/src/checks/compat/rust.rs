//! Compares the public Rust crates with cargo-semver-checks. Each crate's manifest lists the lints that the promise
//! excludes.

use crate::build::baseline::{Baseline, LEVEL_6, LEVEL_7, LEVEL_8, LEVEL_9};
use crate::build::cargo::workspace;
use crate::build::tools;
use crate::process::{output, program};
use crate::progress::step;
use anyhow::Result;

/// The tool takes an item that has moved to another crate for a removed one. So a crate is compared only with the
/// releases since its items last moved.
const CRATES: [(Baseline, &[&str]); 4] = [
    (LEVEL_6, &["taskstore-proto"]),
    (
        LEVEL_7,
        &["taskstore-proto", "taskstore-wire", "taskstore-client"],
    ),
    (
        LEVEL_8,
        &["taskstore-proto", "taskstore-wire", "taskstore-client"],
    ),
    (
        LEVEL_9,
        &["taskstore-proto", "taskstore-wire", "taskstore-client"],
    ),
];

pub async fn check() -> Result<()> {
    let tool = tools::semver_checks().await?;
    for (release, crates) in CRATES {
        let mut compare = program(
            &tool,
            [
                "semver-checks",
                "--release-type=minor",
                "--default-features",
            ],
        );
        compare
            .args(crates.iter().map(|name| format!("--package={name}")))
            .arg("--baseline-root")
            .arg(release.source().await?)
            .current_dir(workspace());
        let title = format!("The crates of {:.8}", release.commit);
        step(&title, output(&mut compare)).await?;
    }
    Ok(())
}
