//! Runs the examples in each earlier release's manual, against today's clients and store.

use crate::build::cargo::{NODE, compile};
use crate::build::{baseline, python as python_tools, typescript as package};
use crate::checks::{go, nextest, python, typescript};
use crate::process::{output, program};
use crate::progress::step;
use anyhow::Result;
use std::fs;
use std::path::Path;

/// Messages that a manual searches for, and that have been reworded since. The promise does not cover their text.
const REWORDED: [&str; 8] = [
    "because the queue is paused",
    "as many tasks as its rules allow",
    "because its group runs as many",
    "has started as many",
    "next attempt",
    "because its children are not finished",
    "children *101 not finished",
    "abandoned 0",
];

pub async fn check() -> Result<()> {
    let built = compile(&[NODE]).await?;
    for release in baseline::ALL {
        let copy = tempfile::tempdir()?;
        let root = copy.path().join("release");
        copy_manual(&release.source().await?, &root).await?;
        let examples = async {
            let mut pages = nextest::tests(&["--test=pages", "--run-ignored=all"]).await?;
            output(pages.env("TASKSTORE_MANUAL", &root)).await?;
            python::docs(&root, &python_tools::tools().await?, built.clone()).await?;
            // The first release has only the Python and Rust clients.
            if root.join(go::PAGE).exists() {
                go::docs(&root, &built).await?;
                typescript::docs(&root, &package::built().await?, &built).await?;
            }
            Ok(())
        };
        step(&format!("The manual of {:.8}", release.commit), examples).await?;
    }
    Ok(())
}

/// Copies a release. Its examples still run the commands whose messages were reworded, but accept any output.
async fn copy_manual(from: &Path, to: &Path) -> Result<()> {
    output(program("cp", ["-r"]).arg(from).arg(to)).await?;
    for page in fs::read_dir(to.join("docs"))? {
        let page = page?.path();
        if page.extension().is_some_and(|it| it == "md") {
            let relax =
                |text: String, message| text.replace(&format!("grep '{message}'"), "grep .");
            let text = REWORDED.iter().fold(fs::read_to_string(&page)?, relax);
            fs::write(page, text)?;
        }
    }
    Ok(())
}
