//! Runs PostgreSQL, members and relays as processes, each on a loopback address of its own.

mod database;
mod relay;
mod store;

use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use tempfile::TempDir;

pub use self::database::{FIRST_SCHEMA, Postgres, connect};
pub use self::relay::{RELAY, Relay};
pub use self::store::{Store, cluster, taskstore};

/// The limit for every wait. It is generous, because the machine may be busy with other work.
const TIMEOUT: Duration = Duration::from_secs(120);

pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let attempt = async || holds().await.then_some(()).context("not yet");
    cluster::eventually(what, TIMEOUT, attempt).await.unwrap();
}

/// Runs a command that must succeed, and returns its stdout.
pub fn stdout(command: &mut Command) -> String {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{command:?}:\n{stdout}{stderr}");
    stdout.into_owned()
}

/// Unlike `TMPDIR`, `/var/tmp` is on a disk and open to the user that runs PostgreSQL.
fn temporary_dir() -> TempDir {
    tempfile::tempdir_in("/var/tmp").unwrap()
}
