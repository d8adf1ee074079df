//! A store without random faults, and a producer whose backlog keeps growing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use taskstore_api::{CallError, TaskStoreClient, v1};
use tokio::time::{MissedTickBehavior, interval};

use crate::checks::{Invariant, Violation};
use crate::faults::Faults;
use crate::kubernetes::api::resource::CLUSTERS;
use crate::kubernetes::{Hardware, Kubernetes};
use crate::scenario::BOOTSTRAP_TIMEOUT;
use crate::store::Store;
use crate::user::Plan;
use crate::workload::NAMESPACES;

pub const QUEUE: &str = "backlog";
pub const PAYLOAD_BYTES: u64 = 15 << 10;
pub const CREATES_PER_SECOND: u64 = 4;

/// Starts the first store. Unless `changes` say otherwise, it has three members, and replaces one after a minute.
pub async fn bootstrap(hardware: Hardware, changes: Value) -> Result<Faults, Violation> {
    let kubernetes = Kubernetes::start(hardware);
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
    store.edit(changes);
    let is_usable = || store.is_ready() && store.is_settled();
    store
        .expect("bootstrapped", BOOTSTRAP_TIMEOUT, is_usable)
        .await?;
    Ok(faults)
}

pub struct Producer {
    client: TaskStoreClient,
    pub payload_bytes: Cell<u64>,
    pub is_paused: Cell<bool>,
    acknowledged: RefCell<BTreeSet<String>>,
}

impl Producer {
    pub fn of(store: &Store) -> Producer {
        let endpoints = store.endpoints().expect("a ready store has a CA");
        Producer {
            client: TaskStoreClient::connect(&endpoints).expect("the endpoints are valid"),
            payload_bytes: Cell::new(PAYLOAD_BYTES),
            is_paused: Cell::default(),
            acknowledged: RefCell::default(),
        }
    }

    /// Creates a backlog that is this many times as large as the log.
    pub async fn fill(&self, logs: u64) {
        for _ in 0..logs * limits::LOG_BUDGET_BYTES_MIN / self.payload_bytes.get() {
            let _ = self.create(&self.client).await;
        }
    }

    pub async fn create(&self, client: &TaskStoreClient) -> Result<(), CallError> {
        let id = format!("{:016x}", fastrand::u64(..));
        let request = v1::CreateRequest {
            namespace: NAMESPACES[0].into(),
            queue: QUEUE.into(),
            task: Some(v1::NewTask {
                id: id.clone(),
                payload: id
                    .repeat(self.payload_bytes.get() as usize / id.len())
                    .into(),
                ..Default::default()
            }),
        };
        client.create(request).await?;
        self.acknowledged.borrow_mut().insert(id);
        Ok(())
    }

    /// Never returns.
    pub async fn run(&self) {
        let mut ticks = interval(Duration::from_millis(1_000 / CREATES_PER_SECOND));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if !self.is_paused.get() {
                let _ = self.create(&self.client).await;
            }
        }
    }

    pub async fn check(&self) -> Result<(), Violation> {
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
