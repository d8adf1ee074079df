//! Prepares the tests of the outbox relay that need PostgreSQL, members and the database drivers of its docs.

use crate::build::cargo::{NODE, compile};
use crate::build::{tools, typescript};
use crate::checks::{examples, nextest};
use anyhow::Result;
use tokio::process::Command;

const PAGE: &str = "docs/outbox.md";

/// Checks the page's Deployment, and returns the command that runs the tests.
pub async fn tests() -> Result<Command> {
    examples::check_manifest(PAGE, "relay.yaml")?;

    let mut test = nextest::ignored(nextest::Suite::Outbox).await?;
    test.env("TASKSTORE_POSTGRES", tools::postgres().await?)
        .env(
            "TASKSTORE_OUTBOX_LIBRARIES",
            tools::outbox_libraries().await?,
        )
        .env("TASKSTORE_NPM_PACKAGE", typescript::built().await?)
        .env("TASKSTORE", compile(&[NODE]).await?.join(NODE));
    Ok(test)
}
