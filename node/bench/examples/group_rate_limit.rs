//! Measures claims in a queue with 100,000 throttled groups, beside one without any. Both are in one store, so that
//! only the throttled groups differ. Its argument is the path of a `taskstore` binary.

mod dev_store;

use std::time::Instant;

use anyhow::{Result, ensure};
use reqwest::Method;
use serde_json::json;

use self::dev_store::DevStore;

const QUEUES: [&str; 2] = ["free", "throttled"];
const THROTTLED_GROUPS: usize = 100_000;
const BATCH: usize = 1_000;

async fn create(store: &DevStore, queue: &str, group: impl Fn(usize) -> String) -> Result<()> {
    let tasks = Vec::from_iter((0..BATCH).map(|number| json!({"group": group(number)})));
    store
        .post(
            &format!("queues/{queue}/tasks:batch"),
            json!({"tasks": tasks}),
        )
        .await
        .map(drop)
}

async fn claim(store: &DevStore, queue: &str, tasks: usize) -> Result<()> {
    let request = json!({"tasks_max": tasks, "lease_ms": 86_400_000});
    let claimed = store
        .post(&format!("queues/{queue}/tasks:claim"), request)
        .await?;
    ensure!(
        claimed["tasks"].as_array().map(Vec::len) == Some(tasks),
        "too few tasks"
    );
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let store = DevStore::start().await?;
    for queue in QUEUES {
        let settings = json!({"group_starts_max": 1, "group_starts_per_ms": 86_400_000});
        store
            .send(Method::PUT, &format!("queues/{queue}"), settings)
            .await?;
    }
    // Each group starts one task, and has another that must wait.
    for first in (0..THROTTLED_GROUPS).step_by(BATCH) {
        for _ in 0..2 {
            create(&store, "throttled", |number| {
                format!("tenant-{}", first + number)
            })
            .await?;
        }
        claim(&store, "throttled", BATCH).await?;
    }
    for queue in QUEUES {
        create(&store, queue, |number| format!("tenant-{number}-new")).await?;
    }
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..BATCH {
        for (queue, times) in QUEUES.into_iter().zip(&mut times) {
            let started = Instant::now();
            claim(&store, queue, 1).await?;
            times.push(started.elapsed());
        }
    }
    for (groups, mut times) in [0, THROTTLED_GROUPS].into_iter().zip(times) {
        times.sort();
        let (median, p99) = (times[BATCH / 2], times[BATCH / 100 * 99]);
        println!(
            "{groups} throttled groups with waiting tasks: median {median:.2?}, p99 {p99:.2?}"
        );
    }
    Ok(())
}
