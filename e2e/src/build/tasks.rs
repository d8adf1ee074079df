//! The commands of `cargo xtask` that only run cargo with other arguments.

use crate::build::cargo::cargo;
use crate::process::succeeded;
use anyhow::Result;
use tokio::process::Command;

#[derive(clap::Args, Debug)]
#[command(disable_help_flag = true)]
pub struct Forwarded {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub arguments: Vec<String>,
}

/// The simulator with optimized crates of our own, on the libraries of all other builds.
pub fn optimized_sim() -> Command {
    cargo(&[
        "--config=profile.dev.opt-level=1",
        "--config=profile.dev.package.'*'.opt-level=0",
        "sim",
    ])
}

pub fn fuzz() -> Command {
    cargo(&[
        "run",
        "--config=e2e/fuzz/instrumented.toml",
        "--profile=fuzz",
        "--package=taskstore-fuzz",
        "--features=testing",
        "--",
    ])
}

/// Optimized, because it contains the clients of Redis.
pub fn bench_redis() -> Command {
    let package = "--package=taskstore-bench-redis";
    cargo(&["run", "--release", "--quiet", package, "--"])
}

/// Writes the files that are generated from the `.proto` files, the CRDs' types and the CLI.
pub async fn generate() -> Result<()> {
    succeeded(&mut cargo(&["run", "--quiet", "--bin=protogen"])).await?;
    succeeded(&mut cargo(&["run", "--quiet", "--bin=crdgen"])).await?;
    let mut cli = cargo(&["test", "--quiet", "--test=generated", "cli_reference"]);
    succeeded(cli.env("UPDATE", "1")).await
}
