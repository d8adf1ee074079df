//! Installs packages from conda-forge, with whichever conda tool this machine has.

use crate::process::{find, output, program};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};

pub const TOOLS: [&str; 4] = ["micromamba", "mamba", "conda", "pixi"];

pub fn tool() -> Option<&'static str> {
    TOOLS.into_iter().find(|tool| find(tool).is_some())
}

/// Creates an environment in `dir`, which must not exist yet. Returns the directory with its binaries.
pub async fn install(dir: &Path, packages: &[&str]) -> Result<PathBuf> {
    let tool = tool().with_context(|| {
        let (packages, tools) = (packages.join(" "), TOOLS.join(", "));
        format!("installing {packages} from conda-forge requires one of {tools}")
    })?;
    if tool == "pixi" {
        let mut pixi = program(tool, ["global", "install", "--environment=tools"]);
        output(pixi.args(packages).env("PIXI_HOME", dir)).await?;
        return Ok(dir.join("envs/tools/bin"));
    }
    let mut create = program(tool, ["create", "--yes", "--quiet", "--override-channels"]);
    create.args(["--channel=conda-forge", "--prefix"]);
    output(create.arg(dir).args(packages)).await?;
    Ok(dir.join("bin"))
}
