//! The clients of one namespace, with a ledger of what the store has acknowledged.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use taskstore_api::v1::effect::Effect;
use taskstore_api::v1::settle::Action;
use taskstore_api::{CallError, Endpoints, Method, TaskStoreClient, v1};
use uuid::Uuid;

/// Includes retries after `QUOTA`, which can last until transaction outcomes expire.
pub const DEADLINE: Duration = Duration::from_mins(5);
pub const HOUR_MS: u64 = 3_600_000;
pub const MIB: usize = 1 << 20;
pub const BALLAST_BYTES: usize = 256 << 10;

#[derive(Default)]
pub struct Ledger {
    /// The payload sizes of the tasks that a drain must complete.
    pub unfinished: HashMap<String, usize>,
    /// The tasks that a drain must find and delete, such as dead letters.
    pub to_delete: Vec<String>,
    /// The sizes of the values.
    pub records: BTreeMap<String, usize>,
    pub schedules: Vec<String>,
    pub completed: u64,
    pub awaited_results: u64,
    pub progress_reports: u64,
    pub deleted_records: u64,
    /// Payloads and record values.
    pub written_bytes: u64,
    /// The message of the last `QUEUE_FULL`.
    pub rejection: Option<String>,
    keys_issued: u64,
}

#[derive(Clone)]
pub struct Tenant {
    pub namespace: String,
    pub endpoints: Endpoints,
    pub client: TaskStoreClient,
    pub ledger: Rc<RefCell<Ledger>>,
    /// Other workloads may fill the namespace at any time, and members may be killed.
    pub is_disturbed: bool,
    token_file: Option<PathBuf>,
}

pub fn new_id() -> String {
    Uuid::new_v4().to_string()
}

pub fn filler(bytes: usize) -> Bytes {
    vec![b'7'; bytes].into()
}

pub fn task(payload_bytes: usize) -> v1::NewTask {
    v1::NewTask {
        id: new_id(),
        payload: filler(payload_bytes),
        ..Default::default()
    }
}

pub fn put(key: String, bytes: usize) -> Effect {
    let (value, ttl_ms) = (filler(bytes), 0);
    Effect::Put(v1::Put { key, value, ttl_ms })
}

pub fn create_in(queue: &str, task: v1::NewTask) -> Effect {
    let (queue, task) = (queue.into(), Some(task));
    Effect::Create(v1::CreateTask { queue, task })
}

pub fn complete(lease: &v1::Lease, result_bytes: usize) -> Action {
    let (lease, result) = (Some(lease.clone()), filler(result_bytes));
    Action::Complete(v1::CompleteRequest { lease, result })
}

/// Without `discard`, the task is retried in an hour.
pub fn fail(lease: &v1::Lease, error_bytes: usize, discard: bool) -> Action {
    Action::Fail(v1::FailRequest {
        lease: Some(lease.clone()),
        error: "e".repeat(error_bytes),
        retry_after_ms: (!discard).then_some(HOUR_MS),
        discard,
    })
}

impl Ledger {
    fn settled(&mut self, action: &Action) {
        match action {
            Action::Complete(it) => {
                self.unfinished.remove(&it.lease.as_ref().unwrap().id);
                self.completed += 1;
            }
            Action::Fail(it) if it.discard => self.delete_later(&it.lease.as_ref().unwrap().id),
            Action::Extend(_) => self.progress_reports += 1,
            _ => {}
        }
    }

    pub fn created(&mut self, id: String, payload_bytes: usize) {
        self.unfinished.insert(id, payload_bytes);
        self.written_bytes += payload_bytes as u64;
    }

    pub fn delete_later(&mut self, id: &str) {
        self.unfinished.remove(id);
        self.to_delete.push(id.into());
    }

    fn committed(&mut self, effect: Effect) {
        match effect {
            Effect::Put(put) => {
                self.written_bytes += put.value.len() as u64;
                self.records.insert(put.key, put.value.len());
            }
            Effect::Delete(delete) => {
                self.records.remove(&delete.key);
                self.deleted_records += 1;
            }
            Effect::Create(v1::CreateTask { task: Some(it), .. }) => {
                self.created(it.id, it.payload.len())
            }
            Effect::Settle(v1::Settle { action: Some(it) }) => self.settled(&it),
            _ => {}
        }
    }
}

impl Tenant {
    pub fn new(namespace: &str, endpoints: Endpoints) -> Tenant {
        let client = TaskStoreClient::connect(&endpoints).unwrap();
        Tenant {
            namespace: namespace.into(),
            client: client.with_deadline(DEADLINE),
            endpoints,
            ledger: Rc::default(),
            is_disturbed: false,
            token_file: None,
        }
    }

    pub fn with_token_file(self, path: PathBuf) -> Tenant {
        Tenant {
            client: self.client.with_token_file(&path),
            token_file: Some(path),
            ..self
        }
    }

    /// Returns the value of the `authorization` header.
    pub(crate) fn bearer(&self) -> Option<String> {
        let token = std::fs::read_to_string(self.token_file.as_ref()?).unwrap();
        Some(format!("Bearer {token}"))
    }

    /// Keys are numbered, so that a workload that runs again with a new ledger leaves no more tombstones.
    pub(crate) fn new_key(&self, prefix: &str, digits: usize) -> String {
        let issued = &mut self.ledger.borrow_mut().keys_issued;
        *issued += 1;
        format!("{prefix}{issued:0digits$}")
    }

    /// Returns another client of this namespace, which opens its own connections.
    pub fn connect(&self, endpoints: &Endpoints) -> Tenant {
        let other = Tenant {
            ledger: self.ledger.clone(),
            is_disturbed: self.is_disturbed,
            ..Tenant::new(&self.namespace, endpoints.clone())
        };
        match &self.token_file {
            Some(path) => other.with_token_file(path.clone()),
            None => other,
        }
    }

    pub async fn call<Q: Method>(&self, request: Q) -> Q::Answer {
        let response = self.client.call(request).await;
        response.unwrap_or_else(|error| panic!("{} in {}: {error}", Q::PATH, self.namespace))
    }

    /// The client retries `QUOTA`, so `QUEUE_FULL` is the only error that may remain. After an attempt without a
    /// response, the client reports it as `OUTCOME_UNKNOWN`.
    pub fn rejected(&self, reason: &str, message: &str) {
        let cause = format!("namespace {} is at its", self.namespace);
        let is_promised =
            matches!(reason, "QUEUE_FULL" | "OUTCOME_UNKNOWN") && message.contains(&cause);
        assert!(is_promised, "{}: {reason}: {message}", self.namespace);
        self.ledger.borrow_mut().rejection = Some(message.into());
    }

    /// Returns `None` if the namespace is full.
    pub async fn grow<Q: Method>(&self, request: Q) -> Option<Q::Answer> {
        let rejected = |error: &CallError| {
            self.rejected(error.reason(), &error.message);
            for key in ["namespace", "resource", "cause", "used", "limit"] {
                assert!(error.facts.iter().any(|fact| fact.0 == key), "{error:?}");
            }
        };
        self.client.call(request).await.inspect_err(rejected).ok()
    }

    /// Returns whether all tasks were accepted.
    pub async fn create(&self, queue: &str, tasks: Vec<v1::NewTask>) -> bool {
        use v1::create_result::Result::{Created, Error};
        let request = v1::CreateBatchRequest {
            namespace: self.namespace.clone(),
            queue: queue.into(),
            tasks: tasks.clone(),
        };
        let Some(response) = self.grow(request).await else {
            return false;
        };
        let mut is_accepted = true;
        for (task, item) in tasks.into_iter().zip(response.results) {
            match item.result.unwrap() {
                Created(it) => self.ledger.borrow_mut().created(it.id, task.payload.len()),
                Error(error) => {
                    self.rejected(&error.reason, &error.message);
                    is_accepted = false;
                }
            }
        }
        is_accepted
    }

    /// Creates tasks until the namespace is full, or up to `count`.
    pub async fn fill(&self, queue: &str, count: usize, new: impl Fn() -> v1::NewTask) {
        for first in (0..count).step_by(500) {
            let tasks = (first..count).take(500).map(|_| new());
            if !self.create(queue, tasks.collect()).await {
                return;
            }
        }
    }

    /// Returns whether the transaction was accepted.
    pub async fn write(&self, effects: impl IntoIterator<Item = Effect>) -> bool {
        let effects = Vec::from_iter(effects);
        let wrapped = effects.iter().cloned().map(Some);
        let request = v1::WriteRequest {
            namespace: self.namespace.clone(),
            request_id: new_id(),
            effects: wrapped.map(|effect| v1::Effect { effect }).collect(),
            ..Default::default()
        };
        let Some(response) = self.grow(request).await else {
            return false;
        };
        assert!(response.done);
        for effect in effects {
            self.ledger.borrow_mut().committed(effect);
        }
        true
    }

    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let ledger = self.ledger.borrow();
        let keys = ledger.records.keys().filter(|key| key.starts_with(prefix));
        keys.cloned().collect()
    }

    pub async fn delete_records(&self, keys: &[String]) {
        for keys in keys.chunks(500) {
            let delete = |key| Effect::Delete(v1::Delete { key });
            assert!(self.write(keys.iter().cloned().map(delete)).await);
        }
    }

    /// Writes a few large records, which fill the memory at little CPU cost. Returns whether they were accepted.
    pub async fn add_ballast(&self) -> bool {
        let record = |_| put(self.new_key("ballast/", 36), BALLAST_BYTES);
        self.write((0..4).map(record)).await
    }

    /// Fills the namespace with ballast, up to about `room_mib` below its limit.
    pub async fn leave_room(&self, room_mib: usize) {
        while self.add_ballast().await {}
        // Records may exceed the limit by a sixteenth.
        let keys = self.keys("ballast/");
        let excess = keys.len().div_ceil(17) + room_mib * MIB / BALLAST_BYTES;
        self.delete_records(&keys[..excess]).await;
        self.ledger.borrow_mut().rejection = None;
    }

    pub async fn claim(&self, queue: &str, max_tasks: u32) -> Vec<v1::Lease> {
        let request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: vec![queue.into()],
            max_tasks,
            wait_ms: 200,
            lease_ms: HOUR_MS,
            claim_id: format!("{:064}", new_id()),
            worker: "w".repeat(64),
            ..Default::default()
        };
        let claimed = self.call(request).await.tasks;
        for task in claimed.iter().flat_map(|claimed| &claimed.task) {
            if let Some(bytes) = self.ledger.borrow().unfinished.get(&task.id) {
                assert_eq!(task.payload.len(), *bytes, "the payload of {}", task.id);
            }
        }
        let lease = |claimed: v1::ClaimedTask| v1::Lease {
            namespace: self.namespace.clone(),
            id: claimed.task.unwrap().id,
            lease_token: claimed.lease_token,
            ..Default::default()
        };
        claimed.into_iter().map(lease).collect()
    }

    /// Returns the leases whose settle was rejected for lack of space.
    pub async fn try_settle(
        &self,
        leases: &[v1::Lease],
        action: impl Fn(&v1::Lease) -> Action,
    ) -> Vec<v1::Lease> {
        let mut rejected = Vec::new();
        for leases in leases.chunks(500) {
            let actions = Vec::from_iter(leases.iter().map(&action));
            let settles = actions.iter().cloned().map(Some);
            let settles = settles.map(|action| v1::Settle { action }).collect();
            let results = self.call(v1::SettleBatchRequest { settles }).await.results;
            for ((lease, action), item) in leases.iter().zip(actions).zip(results) {
                if let Some(v1::settle_result::Result::Error(error)) = item.result {
                    self.rejected(&error.reason, &error.message);
                    rejected.push(lease.clone());
                } else {
                    self.ledger.borrow_mut().settled(&action);
                }
            }
        }
        rejected
    }

    pub async fn settle(&self, leases: &[v1::Lease], action: impl Fn(&v1::Lease) -> Action) {
        let rejected = self.try_settle(leases, action).await;
        assert_eq!(rejected.len(), 0, "{:?}", self.ledger.borrow().rejection);
    }

    pub async fn stats(&self, queue: &str) -> v1::QueueStatsResponse {
        let request = v1::QueueStatsRequest {
            namespace: self.namespace.clone(),
            queue: queue.into(),
            ..Default::default()
        };
        self.call(request).await
    }

    /// Claims batches until no task is available. A claim also returns nothing while leases have no room.
    pub async fn work(&self, queue: &str, batch: u32, mut handle: impl AsyncFnMut(&[v1::Lease])) {
        while self.stats(queue).await.available > 0 {
            handle(&self.claim(queue, batch).await).await;
        }
    }

    pub async fn complete_all(&self, queue: &str) {
        let handle = async |leases: &[v1::Lease]| self.settle(leases, |it| complete(it, 0)).await;
        self.work(queue, 500, handle).await;
    }

    /// Creates, claims and completes a task.
    pub async fn round_trip(&self) {
        let is_accepted = self.create("round-trip", vec![task(100)]).await;
        assert!(is_accepted, "{:?}", self.ledger.borrow().rejection);
        self.complete_all("round-trip").await;
    }
}
