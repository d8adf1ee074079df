//! A run in which members crash at every kind of file step. The store starts with one member, whose disk has the only
//! copy. Two more then join by snapshot. Next, either the logs grow or a follower catches up by a delta. At last the
//! disks fill up.

use std::time::Duration;

use serde_json::json;
use taskstore_api::{CallError, Records, TaskStoreClient, v1};
use tokio::time::sleep;

use crate::checks::{self, Invariant, Violation};
use crate::disk::Speed;
use crate::disk::crash_points::{self, Aim};
use crate::faults::{Fault, Faults};
use crate::kubernetes::Hardware;
use crate::pick;
use crate::run::fail;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::steady_load::{CREATES_PER_SECOND, PAYLOAD_BYTES, Producer, QUEUE, bootstrap};
use crate::store::Store;
use crate::timeline::say;
use crate::workload::NAMESPACES;

/// Long enough for a restart and a few checkpoints.
const CALM_FOR: Duration = Duration::from_secs(15);

pub async fn run(variant: u64) -> Result<(), Violation> {
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    // Each crash leaks the member's open files, so one run cannot afford both growth and a delta.
    let grows = variant.is_multiple_of(2);
    let memory_bytes = match grows {
        // With a limit, the records would evict the completed tasks that the producer checks.
        true => 0,
        // With a limit, payloads spill between two checkpoints.
        false => pick(&[0, 256 << 20]),
    };
    say!("crashes at all steps, {disk:?}, a memory limit of {memory_bytes}");
    // A replacement would hide a member that cannot start.
    let changes = json!({"replicas": 1, "replacement": {"after": "1h"}});
    let faults = bootstrap(Hardware::large(disk, memory_bytes), changes).await?;
    let store = &faults.stores[0];
    let producer = Producer::of(store);
    producer.fill(1).await;
    let crashing = async {
        let ((), survived) = tokio::join!(faults.crash_at_steps(Aim::AllSteps), async {
            let _healing = faults.healing.clone().drop_guard();
            go_through_phases(&faults, &producer, grows).await
        });
        survived?;
        settle(store).await
    };
    tokio::select! {
        _ = async { tokio::join!(producer.run(), work(store), watch_volumes(store)) } => {}
        survived = crashing => survived?,
    }
    producer.check().await
}

async fn go_through_phases(
    faults: &Faults,
    producer: &Producer,
    grows: bool,
) -> Result<(), Violation> {
    let store = &faults.stores[0];
    settle(store).await?;
    say!("two members join");
    store.edit(json!({"replicas": 3}));
    settle(store).await?;
    if grows {
        say!("the state outgrows the log");
        fill_memory(store).await;
    } else {
        say!("a follower falls behind");
        let follower = &store.nodes()[1..2];
        faults.power_cycle(follower, producer.fill(1)).await;
        crash_points::arm(Aim::AllSteps);
    }
    settle(store).await?;
    faults.hit(Fault::DiskFull, store.nodes(), CALM_FOR).await;
    settle(store).await
}

/// Writes records that together are as large as the log.
async fn fill_memory(store: &Store) {
    let endpoints = store.endpoints().expect("a ready store has a CA");
    let client = TaskStoreClient::connect(&endpoints).expect("the endpoints are valid");
    let records = Records::new(client, NAMESPACES[1]);
    let value = "x".repeat(PAYLOAD_BYTES as usize);
    for number in 0..limits::LOG_BUDGET_BYTES_MIN / PAYLOAD_BYTES {
        let _ = records.put(&number.to_string(), &value).await;
    }
}

/// Waits until no step is left to crash at, and all members have recovered.
async fn settle(store: &Store) -> Result<(), Violation> {
    loop {
        let before = crash_points::crashes();
        sleep(CALM_FOR).await;
        let is_healthy = || store.is_ready() && store.is_settled();
        store
            .expect("recovered", RECOVERY_TIMEOUT, is_healthy)
            .await?;
        if crash_points::crashes() == before {
            return Ok(());
        }
    }
}

async fn watch_volumes(store: &Store) {
    loop {
        sleep(Duration::from_secs(1)).await;
        checks::volumes::check(store).unwrap_or_else(|violation| fail(violation));
    }
}

/// Keeps up with the producer, so that payload files are compacted and removed. Never returns.
async fn work(store: &Store) {
    let endpoints = store.endpoints().expect("a ready store has a CA");
    let client = TaskStoreClient::connect(&endpoints).expect("the endpoints are valid");
    loop {
        sleep(Duration::from_secs(1)).await;
        let _ = complete_some(&client).await;
    }
}

async fn complete_some(client: &TaskStoreClient) -> Result<(), CallError> {
    let claim = v1::ClaimRequest {
        namespace: NAMESPACES[0].into(),
        queues: vec![QUEUE.into()],
        max_tasks: CREATES_PER_SECOND as u32 + 1,
        ..Default::default()
    };
    for claimed in client.claim(claim).await?.tasks {
        let v1::Task { id, payload, .. } = claimed.task.unwrap_or_default();
        if payload.is_empty() || payload.chunks(id.len()).any(|copy| copy != id.as_bytes()) {
            fail(Invariant::Durability.broken(format!("{id} has a wrong payload")));
        }
        // The tasks that stay keep some payloads of a file alive.
        if fastrand::u8(..8) > 0 {
            let complete = v1::CompleteRequest {
                lease: Some(v1::Lease {
                    namespace: NAMESPACES[0].into(),
                    id,
                    lease_token: claimed.lease_token,
                    ..Default::default()
                }),
                ..Default::default()
            };
            client.complete(complete).await?;
        }
    }
    Ok(())
}
