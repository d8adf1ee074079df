//! Tests the page of a store in a real browser. The tests are `e2e/ui/ui.test.js`.

use crate::process::{find, program};
use crate::programs::{self, NODE, harness};
use crate::{binaries, host};
use anyhow::{Context, Result, ensure};

pub async fn check() -> Result<()> {
    host::bring(&[("chromium", "chromium"), ("nodejs", "node"), ("npm", "npm")]).await?;
    let libraries = binaries::browser_libraries().await?;
    let store = programs::compile(&[NODE]).await?.join(NODE);
    let mut test = program("node", ["--test"]);
    test.arg(harness().join("ui/ui.test.js"))
        .env("NODE_PATH", libraries)
        .env("TASKSTORE", store)
        .env("CHROMIUM", find("chromium").context("chromium is missing")?);
    let status = test.status().await.context("start node")?;
    ensure!(status.success(), "the page does not work: see above");
    Ok(())
}
