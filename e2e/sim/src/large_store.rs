//! A run in which members must catch up while the load lasts. The store is many times as large as its log, and its links
//! and disks are only a few times as fast as its writes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::ValueEnum;
use serde_json::json;
use sim_os::net::{self, LinkFault};
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use crate::checks::{Invariant, Violation};
use crate::disk::Speed;
use crate::faults::Faults;
use crate::kubernetes::api::{self, resource::CLUSTERS};
use crate::kubernetes::{Hardware, Kubernetes};
use crate::pick;
use crate::run::history;
use crate::scenario::{BOOTSTRAP_TIMEOUT, RECOVERY_TIMEOUT};
use crate::store::{Store, until};
use crate::timeline::{Milestone, reach, say};
use crate::user::{Plan, seconds};
use crate::workload::NAMESPACES;

const QUEUE: &str = "backlog";
const PAYLOAD_BYTES: u64 = 15 << 10;
const CREATES_PER_SECOND: u64 = 4;
const SNAPSHOTS_MAX: u32 = 10;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Change {
    ScaleOut,
    Replace,
    /// A rolling update is requested while a follower is down.
    RestartAfterOutage,
}

pub async fn run() -> Result<(), Violation> {
    let (change, logs) = (pick(Change::value_variants()), fastrand::u64(4..=8));
    // Link and disk together are 2.4 or 3.2 times as fast as the writes.
    let link = pick(&[3, 4]) * CREATES_PER_SECOND * PAYLOAD_BYTES;
    let disk = Speed {
        sync_ms_max: 3,
        bytes_per_second: Some(4 * link),
    };
    say!("{change:?} in a store of {logs} logs, links of {link} B/s, {disk:?}");
    let kubernetes = Kubernetes::start(Hardware::large(disk));
    let machines = Vec::from_iter(kubernetes.nodes.iter().map(|node| node.machine));
    let faults = Faults {
        stores: Store::of_sites(&kubernetes),
        kubernetes,
        enabled: Vec::new(),
        is_quiet: true,
        healing: Default::default(),
        lost_volumes: Default::default(),
    };
    let store = &faults.stores[0];
    let mut spec = Plan::Nothing.spec(store.kubernetes.hardware);
    spec["replicas"] = json!(3);
    spec["replacement"]["after"] = json!("1m");
    store.create(CLUSTERS, "TaskStoreCluster", store.name, spec);
    let is_usable = || store.is_ready() && store.is_settled();
    store
        .expect("bootstrapped", BOOTSTRAP_TIMEOUT, is_usable)
        .await?;

    history().applied_by = Some(Default::default());
    let producer = Producer::of(store);
    for _ in 0..logs * limits::LOG_BUDGET_BYTES_MIN / PAYLOAD_BYTES {
        producer.create().await;
    }
    let _links = LinkFault::Throughput(machines, link).inject();
    tokio::select! {
        _ = async { tokio::join!(producer.run(), interrupt_transfers(&faults)) } => {}
        caught_up = change.run(&faults) => caught_up?,
    }
    producer.check().await
}

impl Change {
    async fn run(self, faults: &Faults) -> Result<(), Violation> {
        let store = &faults.stores[0];
        let follower = &store.nodes()[1..2];
        say!("{self:?} begins");
        match self {
            Change::ScaleOut => store.edit(json!({"replicas": 5})),
            Change::Replace => faults.lose_volume(store, follower),
            Change::RestartAfterOutage => {
                faults.power_cycle(follower, sleep(seconds(10..40))).await;
                store.edit(json!({"restartedAt": api::now()}));
            }
        }
        sleep(Duration::from_secs(10)).await;
        let snapshots = || {
            let volumes = faults.kubernetes.volumes.borrow();
            let received = volumes.values().map(|it| it.1.state().snapshots_received);
            received.max().unwrap_or(0)
        };
        let is_done = || store.is_settled() && store.condition("Progressing")["status"] == "False";
        let _ = timeout(
            RECOVERY_TIMEOUT,
            until(|| is_done() || snapshots() > SNAPSHOTS_MAX),
        )
        .await;
        if !is_done() {
            let what = format!("caught up after {} snapshots", snapshots());
            return Err(Invariant::CatchUp.broken(store.stalled(&what, RECOVERY_TIMEOUT).detail));
        }
        if snapshots() > 1 {
            reach(Milestone::CaughtUpInRounds);
        }
        Ok(())
    }
}

/// In some runs, no connection of a new member lasts for a whole snapshot.
async fn interrupt_transfers(faults: &Faults) {
    let mut others = Vec::from_iter(faults.kubernetes.nodes.iter().map(|node| node.machine));
    let founders = faults.stores[0].nodes();
    others.retain(|machine| founders.iter().all(|node| node.machine != *machine));
    if fastrand::bool() {
        loop {
            sleep(seconds(5..15)).await;
            say!("the connections of new members are reset");
            net::reset_connections(&others);
        }
    }
}

struct Producer {
    client: TaskStoreClient,
    acknowledged: RefCell<BTreeSet<String>>,
}

impl Producer {
    fn of(store: &Store) -> Producer {
        let endpoints = store.endpoints().expect("a ready store has a CA");
        Producer {
            client: TaskStoreClient::connect(&endpoints).expect("the endpoints are valid"),
            acknowledged: RefCell::default(),
        }
    }

    async fn create(&self) {
        let id = format!("{:016x}", fastrand::u64(..));
        let request = v1::CreateRequest {
            namespace: NAMESPACES[0].into(),
            queue: QUEUE.into(),
            task: Some(v1::NewTask {
                id: id.clone(),
                payload: id.repeat(PAYLOAD_BYTES as usize / id.len()).into(),
                ..Default::default()
            }),
        };
        if self.client.create(request).await.is_ok() {
            self.acknowledged.borrow_mut().insert(id);
        }
    }

    /// Never returns.
    async fn run(&self) {
        let mut ticks = interval(Duration::from_millis(1_000 / CREATES_PER_SECOND));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.create().await;
        }
    }

    async fn check(&self) -> Result<(), Violation> {
        let request = v1::ListRequest {
            namespace: NAMESPACES[0].into(),
            queue: QUEUE.into(),
            page_size: 1_000,
            ..Default::default()
        };
        let mut missing = self.acknowledged.take();
        let found = |page: v1::ListResponse| {
            for task in page.tasks {
                missing.remove(&task.id);
            }
        };
        let listed = self.client.pages(request, found).await;
        listed.map_err(|error| Invariant::Liveness.broken(error.to_string()))?;
        match missing.first() {
            Some(id) => Err(Invariant::Durability.broken(format!("task {id} is missing"))),
            None => Ok(()),
        }
    }
}
