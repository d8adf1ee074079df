//! Compares the protocol and the clients' signatures with each language's standard tool.

use super::clients::FULL_BATCH_SCRIPT;
use crate::build::cargo::{harness, workspace};
use crate::build::go::go;
use crate::build::{python, tools};
use crate::checks::go::MODULE as GO_MODULE;
use crate::process::{output, program};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};

const PYTHON_SCRIPT: &str = "compat/python_api.py";

/// Returns the first of these directories that a release has, because some have moved.
pub(super) fn first_of(root: &Path, dirs: [&str; 2]) -> Result<PathBuf> {
    let found = dirs
        .map(|dir| root.join(dir))
        .into_iter()
        .find(|dir| dir.is_dir());
    found.with_context(|| format!("{root:?} has none of {dirs:?}"))
}

pub async fn protobuf(old: &Path) -> Result<()> {
    let protos = |root| first_of(root, ["node/proto", "node/api/proto"]);
    // PACKAGE also keeps the names in generated code, which the wire does not need.
    let config = r#"--config={"version": "v2", "breaking": {"use": ["PACKAGE"]}}"#;
    let mut buf = program(tools::buf().await?, ["breaking", config, "--against"]);
    buf.arg(protos(old)?).current_dir(protos(workspace())?);
    output(&mut buf).await.map(drop)
}

pub async fn python(old: &Path) -> Result<()> {
    let sources = |root| first_of(root, ["node/clients/python/src", "node/api/python/src"]);
    let mut python = program("python3", [harness().join(PYTHON_SCRIPT)]);
    python.args([sources(old)?, sources(workspace())?]);
    output(python.env("PYTHONPATH", tools::griffe().await?))
        .await
        .map(drop)
}

/// Holds the scripts to the Python package's rules.
pub async fn lint_scripts() -> Result<()> {
    let (linters, griffe) = (python::tools().await?, tools::griffe().await?);
    for (linter, arguments) in [
        ("ruff", &["format", "--no-cache", "--diff"][..]),
        ("ruff", &["check", "--no-cache", "--ignore=S101"]),
        (
            "mypy",
            &["--cache-dir=/dev/null", "--follow-imports=silent"],
        ),
    ] {
        let mut lint = linters.run(linter, arguments);
        let package = workspace().join(python::PACKAGE).join("src");
        let path = std::env::join_paths([&package, &linters.libraries(), &griffe])?;
        output(
            lint.args([PYTHON_SCRIPT, FULL_BATCH_SCRIPT].map(|it| harness().join(it)))
                .env("PYTHONPATH", path),
        )
        .await?;
    }
    Ok(())
}

/// The first release has no Go client.
pub async fn go_module(old: &Path) -> Result<()> {
    if !old.join(GO_MODULE).exists() {
        return Ok(());
    }
    let (apidiff, saved) = (tools::apidiff().await?, tempfile::NamedTempFile::new()?);
    let name = output(go(["list", "-m"]).current_dir(old.join(GO_MODULE))).await?;
    let run = async |root: &Path, flag| {
        let mut command = program(&apidiff, ["-m", flag]);
        command.arg(saved.path()).arg(name.trim());
        output(
            command
                .env("CGO_ENABLED", "0")
                .current_dir(root.join(GO_MODULE)),
        )
        .await
    };
    run(old, "-w").await?;
    let changes = run(workspace(), "-incompatible").await?;
    ensure!(changes.is_empty(), "{changes}");
    Ok(())
}
