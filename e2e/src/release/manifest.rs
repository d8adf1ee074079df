//! `charts/install.yaml`: both charts rendered with their defaults, for installing without Helm.

use crate::build::cargo::{NODE, OPERATOR, workspace};
use crate::build::tools;
use crate::process::{output, program};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::PathBuf;

pub const NAMESPACE: &str = "taskstore-system";
pub const RELEASE: &str = "taskstore";
pub const CRDS_RELEASE: &str = "taskstore-crds";
const COMMAND: &str = "cargo xtask generate";

/// Returns the name of a binary's image in the manifest: without a registry, tagged with the version.
pub fn default_image(program: &str) -> String {
    format!("{program}:{}", env!("CARGO_PKG_VERSION"))
}

/// Returns the committed manifest with other images in place of its own.
pub fn with_images(node: &str, operator: &str) -> Result<String> {
    let mut text = read()?;
    for (before, program, image) in [
        ("image: ", OPERATOR, operator),
        ("--default-image=", NODE, node),
    ] {
        let own = format!("{before}{}\n", default_image(program));
        ensure!(
            text.matches(&own).count() == 1,
            "{} does not contain {own:?} exactly once",
            path().display()
        );
        text = text.replace(&own, &format!("{before}{image}\n"));
    }
    Ok(text)
}

pub async fn write() -> Result<()> {
    fs::write(path(), render().await?).context("write the manifest")
}

pub async fn check() -> Result<()> {
    ensure!(
        read()? == render().await?,
        "{} is out of date: run `{COMMAND}`",
        path().display()
    );
    Ok(())
}

async fn render() -> Result<String> {
    let helm = tools::helm().await?;
    let mut text = format!(
        "# Generated from both charts by `{COMMAND}`.\n\
         apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {NAMESPACE}\n"
    );
    for (release, chart) in [(CRDS_RELEASE, "taskstore-crds"), (RELEASE, "taskstore")] {
        let mut template = program(&helm, ["template", release, "--namespace", NAMESPACE]);
        text += &output(template.arg(workspace().join("charts").join(chart))).await?;
    }
    // Versions of Helm differ in the blank lines between objects.
    Ok(text.replace("\n\n---\n", "\n---\n").trim_end().to_owned() + "\n")
}

fn read() -> Result<String> {
    fs::read_to_string(path()).with_context(|| format!("read {}", path().display()))
}

fn path() -> PathBuf {
    workspace().join("charts/install.yaml")
}
