//! Runs that check the manual's promises about errors and time. Their faults are scripted, so they know what is due
//! when. Their limits come from the manual, never from the product's constants.

pub mod errors;
mod timers;
mod waits;

use std::time::Duration;

use serde_json::{Value, json};
use taskstore_api::TaskStoreClient;
use tokio::time::sleep;

use crate::checks::Violation;
use crate::disk::Speed;
use crate::faults::Faults;
use crate::kubernetes::Hardware;
use crate::pick;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::steady_load::bootstrap;
use crate::store::Store;

/// Status shows the last fault by then.
const STATUS_DELAY: Duration = Duration::from_secs(3);

/// Consecutive numbers go through all kinds of run.
pub async fn run(number: u64) -> Result<(), Violation> {
    match number % 3 {
        0 => errors::run().await,
        1 => timers::run().await,
        _ => waits::run().await,
    }
}

async fn start(
    replicas: usize,
    replacement: Value,
) -> Result<(Faults, TaskStoreClient), Violation> {
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    let changes =
        json!({"replicas": replicas, "replacement": replacement, "backup": {"schedule": null}});
    let faults = bootstrap(Hardware::large(disk, 0), changes).await?;
    let endpoints = faults.stores[0].endpoints();
    let client = TaskStoreClient::connect(&endpoints.expect("a ready store has a CA"));
    Ok((faults, client.expect("the endpoints are valid")))
}

async fn recover(store: &Store) -> Result<(), Violation> {
    sleep(STATUS_DELAY).await;
    let is_healthy = || store.is_ready() && store.is_settled();
    store
        .expect("recovered", RECOVERY_TIMEOUT, is_healthy)
        .await
}
