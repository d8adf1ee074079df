//! Runs the examples in each earlier release's manual, against today's clients and store.

use crate::build::cargo::{NODE, compile};
use crate::build::{baseline, python as python_tools, typescript as package};
use crate::checks::{go, nextest, python, typescript};
use crate::process::output;
use crate::progress::step;
use anyhow::Result;

pub async fn check() -> Result<()> {
    let built = compile(&[NODE]).await?;
    for release in baseline::ALL {
        let root = release.source().await?;
        let examples = async {
            let mut pages = nextest::tests(&["--test", "pages"]).await?;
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
