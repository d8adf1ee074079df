//! Runs the examples in a client's page of the manual, which start their own `taskstore dev`.

use crate::build::cargo::workspace;
use crate::docs::{Target, rewritten, script};
use crate::process::{output, program, search_path};
use crate::release::charts;
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// Timeout of a page and its background jobs. Go may have to compile its standard library.
const SECONDS_MAX: &str = "600";

pub fn read(page: &Path, target: Target) -> Result<String> {
    let commands = script(&text(page)?, target).with_context(|| page.display().to_string())?;
    commands.with_context(|| format!("{page:?} has nothing to run"))
}

/// Returns the command that runs `commands` in `dir` on ports of its own, with `binaries` first on the PATH.
pub fn bash(commands: &str, dir: &Path, binaries: &[PathBuf]) -> Result<Command> {
    let [client, health] = ports::reserve()?;
    let serve = format!("taskstore dev --client-port {client} --health-port {health}");
    fs::write(
        dir.join("page.sh"),
        rewritten(commands, &[("taskstore dev", serve)]),
    )?;
    let known = search_path();
    let path = binaries
        .iter()
        .cloned()
        .chain(std::env::split_paths(&known));
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(dir)
        .env("PATH", std::env::join_paths(path)?)
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{client}"));
    Ok(bash)
}

/// Runs a page's examples, which must print the lines of its `text` blocks in order.
pub async fn run(page: &Path, bash: &mut Command) -> Result<()> {
    let printed = output(bash)
        .await
        .with_context(|| page.display().to_string())?;
    if let Some(line) = missing_line(&text(page)?, &printed) {
        bail!("{page:?} shows `{line}`, but its examples printed:\n{printed}");
    }
    Ok(())
}

/// Parses the Kubernetes objects in a page's file.
pub fn check_manifest(page: &str, file: &str) -> Result<()> {
    let (text, fence) = (
        text(&workspace().join(page))?,
        format!("```yaml file {file}\n"),
    );
    let manifest = blocks(&text, &fence).next();
    let manifest = manifest.with_context(|| format!("{page} has no {file}"))?;
    charts::read(manifest).with_context(|| format!("{file} in {page}"))
}

fn text(page: &Path) -> Result<String> {
    fs::read_to_string(page).with_context(|| page.display().to_string())
}

fn blocks<'a>(text: &'a str, fence: &'a str) -> impl Iterator<Item = &'a str> {
    let starts = text.split(fence).skip(1);
    starts.filter_map(|rest| rest.split("```").next())
}

fn missing_line<'a>(text: &'a str, printed: &str) -> Option<&'a str> {
    let mut printed = printed.lines();
    let mut shown = blocks(text, "```text\n").flat_map(str::lines);
    shown.find(|shown| !printed.any(|line| line == *shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_output_must_be_printed_in_order() {
        let page = "```text\none\n```\nprose\n```text\ntwo\n```\n";
        assert_eq!(missing_line(page, "one\nother\ntwo\n"), None);
        assert_eq!(missing_line(page, "two\none\n"), Some("two"));
    }
}
