//! Runs the examples in the baseline's manual against this checkout's clients and store. Each passes unchanged, or
//! after an upgrade step from the changelog. Those for Rust, Kubernetes and the outbox are not run.

use crate::build::cargo::{NODE, compile};
use crate::build::{baseline, python as python_tools, typescript as package};
use crate::checks::{go, nextest, python, typescript};
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;

/// A change that a page's examples need. The changelog must quote both texts as code.
struct Break {
    page: &'static str,
    old: &'static str,
    new: &'static str,
}

const BREAKS: &[Break] = &[
    Break {
        page: "docs/rust.md",
        old: "run_ms_max",
        new: "timeout_ms",
    },
    Break {
        page: "docs/go.md",
        old: "Priority: 5",
        new: "Priority: new(5)",
    },
    Break {
        page: "docs/go.md",
        old: "TTL: 24 * time.Hour",
        new: "TTL: new(24 * time.Hour)",
    },
    Break {
        page: "docs/go.md",
        old: "func(settings *taskstore.QueueConfig) {\n\t\tsettings.RateLimit, settings.RatePeriod = 600, time.Minute\n\t}",
        new: "taskstore.QueueUpdate{RateLimit: new(600), RatePeriod: new(time.Minute)}",
    },
];

pub async fn check() -> Result<()> {
    let built = compile(&[NODE]).await?;
    let copy = tempfile::tempdir()?;
    let root = copy.path().join("release");
    let source = baseline::source().await?;
    output(program("cp", ["-r"]).arg(source).arg(&root)).await?;
    upgrade(&root)?;

    let mut pages = nextest::tests(&["--test=pages", "--run-ignored=all"]).await?;
    let pages = output(pages.env("TASKSTORE_MANUAL", &root));
    let shell = step("The shell examples", pages).await.map(drop);
    let (tools, package) = (python_tools::tools().await?, package::built().await?);
    let results = [
        shell,
        step(
            "The Python examples",
            python::docs(&root, &tools, built.clone()),
        )
        .await,
        step("The Go examples", go::docs(&root, &built)).await,
        step(
            "The TypeScript examples",
            typescript::docs(&root, &package, &built),
        )
        .await,
    ];
    let errors = results.into_iter().filter_map(Result::err);
    let errors = Vec::from_iter(errors.map(|error| format!("{error:#}")));
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

/// Applies the upgrade steps to the manual in `root`.
fn upgrade(root: &Path) -> Result<()> {
    for Break { page, old, new } in BREAKS {
        let file = root.join(page);
        let text = fs::read_to_string(&file)?;
        ensure!(text.contains(old), "{page} has no `{old}`");
        fs::write(file, text.replace(old, new))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::cargo::workspace;

    #[test]
    fn every_break_is_in_the_changelog() {
        let changelog = fs::read_to_string(workspace().join("docs/CHANGELOG.md")).unwrap();
        let texts = BREAKS.iter().flat_map(|it| [it.old, it.new]);
        let unwrapped = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        let changelog = unwrapped(&changelog);
        let missing = texts.filter(|text| !changelog.contains(&format!("`{}`", unwrapped(text))));
        assert_eq!(Vec::from_iter(missing), [""; 0]);
    }
}
