//! Builds the drivers through which the conformance suite uses each client.

use crate::build::cargo::{example, target_dir};
use crate::build::{go, typescript};
use crate::process::output;
use anyhow::Result;

pub const SUITE: &str = "node/clients/conformance";

/// Returns the name and the command line of each driver but Python's, which needs no build.
pub async fn built() -> Result<[(&'static str, Vec<String>); 3]> {
    let rust = example("conformance_driver").await?;
    let script = typescript::built()
        .await?
        .join("dist/conformance/driver.js");
    let binary = target_dir().await?.join("go-driver").display().to_string();
    let build = ["build", "-race", "-o", &binary, "./internal/driver"];
    output(&mut go::with_race_detector(build).await?).await?;
    Ok([
        ("RUST", vec![rust.display().to_string()]),
        (
            "TYPESCRIPT",
            vec!["node".to_owned(), script.display().to_string()],
        ),
        ("GO", vec![binary]),
    ])
}
