//! Prepares the tests of the outbox relay that need PostgreSQL, members and the database drivers of its docs.

use crate::build::cargo::{NODE, cargo, compile, workspace};
use crate::build::{tools, typescript};
use crate::release::charts;
use anyhow::{Context, Result};
use std::fs;
use tokio::process::Command;

const PAGE: &str = "docs/outbox.md";

/// Checks the page's Deployment, and returns the command that runs the tests.
pub async fn tests() -> Result<Command> {
    let page = fs::read_to_string(workspace().join(PAGE)).context(PAGE)?;
    let manifest = page.split("```yaml file relay.yaml\n").nth(1);
    let manifest = manifest.and_then(|rest| rest.split("```").next());
    charts::read(manifest.context("the page has no relay.yaml")?).context(PAGE)?;

    let mut test = cargo(&["quick-test", "--workspace", "--test", "postgres"]);
    test.args(["--", "--ignored"])
        .env("TASKSTORE_POSTGRES", tools::postgres().await?)
        .env(
            "TASKSTORE_OUTBOX_LIBRARIES",
            tools::outbox_libraries().await?,
        )
        .env("TASKSTORE_NPM_PACKAGE", typescript::built().await?)
        .env("TASKSTORE", compile(&[NODE]).await?.join(NODE));
    Ok(test)
}
