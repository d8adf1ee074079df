//! `cargo xtask operator`: tests the operator against a real API server without kubelets, using `operator/examples/real`.

use crate::build::cargo::{self, Build, OPERATOR};
use crate::build::kubernetes;
use crate::process::succeeded;
use anyhow::Result;
use std::path::Path;

#[derive(clap::Args, Debug, Default)]
pub struct Selection {
    /// Build the operator as for a release
    #[arg(long)]
    pub optimized: bool,
    /// `crashes`, `measurements` or both; `--clusters 1000`; `--jobs 8`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub arguments: Vec<String>,
}

pub async fn main(selection: &Selection) -> Result<()> {
    let kubernetes = kubernetes::components().await?;
    let built = match selection.optimized {
        true => cargo::compile_static(Build::Image, &[OPERATOR]).await?,
        false => cargo::compile(&[OPERATOR]).await?,
    };
    let operator = built.join(OPERATOR);
    let program = cargo::example("real").await?;
    let path = |option: &str, path: &Path| format!("--{option}={}", path.display());
    let mut run = tokio::process::Command::new(program);
    run.arg(path("kubernetes", &kubernetes))
        .arg(path("operator", &operator))
        .args(&selection.arguments);
    succeeded(&mut run).await
}
