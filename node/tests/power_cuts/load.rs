//! Runs clients of all members. They create, claim and complete tasks until they are stopped, and record each response.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use service::request::{Error, Request, Response};
use service::{Origin, Service};
use state::commands::{Claim, Command, Lease, Outcome, Settle, SettleAction};
use state::legacy::LegacyCreate;
use state::model::{NewTask, TaskId};
use taskstore_api::v1::Task;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use state::model::payload_hash;

use crate::ledger::{Ledger, name, namespace, payload_of};

/// A lease outlasts any run, so that none expires.
const LEASE_MS: u64 = 3_600_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// The running clients, which end when this is dropped.
pub struct Load(Vec<JoinHandle<()>>);

impl Drop for Load {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

/// Reads a task with its payload, as a client does.
pub async fn get(service: &Service, id: &str) -> Result<Task, Error> {
    let get = Request::Get {
        namespace: namespace(),
        id: TaskId::parse(id).unwrap(),
        with_payload: true,
    };
    let deadline = Instant::now() + TIMEOUT;
    match service.serve(get, Origin::Client, deadline).await? {
        Response::Task(shown) => Ok(shown.task),
        other => panic!("{other:?}"),
    }
}

impl Load {
    /// Starts four clients for each member. `numbers` gives every task and claim a unique name.
    pub fn start<'a>(
        services: impl Iterator<Item = &'a Arc<Service>>,
        ledger: &Arc<Mutex<Ledger>>,
        numbers: &Arc<AtomicU64>,
    ) -> Load {
        let clients = services.flat_map(|service| std::iter::repeat_n(service.clone(), 4));
        let client = |service| Client {
            service,
            ledger: ledger.clone(),
            numbers: numbers.clone(),
        };
        Load(
            clients
                .map(|service| tokio::spawn(client(service).run()))
                .collect(),
        )
    }
}

struct Client {
    service: Arc<Service>,
    ledger: Arc<Mutex<Ledger>>,
    numbers: Arc<AtomicU64>,
}

impl Client {
    async fn run(self) {
        loop {
            let ids: Vec<String> = (0..3).map(|_| format!("t{}", self.number())).collect();
            self.create(&ids).await;
            self.work().await;
        }
    }

    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    async fn call(&self, request: Request) -> Option<Response> {
        let deadline = Instant::now() + TIMEOUT;
        let response = self.service.serve(request, Origin::Client, deadline).await;
        if response.is_err() {
            // The cluster has no leader, or its power is off.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        response.ok()
    }

    async fn create(&self, ids: &[String]) {
        let tasks = ids.iter().map(|id| NewTask {
            id: TaskId::parse(id).unwrap(),
            kind: String::new(),
            content_type: String::new(),
            priority: 0,
            not_before_ms: 0,
            lease_ms: LEASE_MS,
            attempts_max: 3,
            payload_hash: payload_hash(&payload_of(id)),
            payload: payload_of(id),
        });
        let create = LegacyCreate {
            namespace: namespace(),
            queue: name("q"),
            tasks: tasks.collect(),
        };
        let response = self.call(Request::Write(Command::Create(create))).await;
        if let Some(Response::Outcome(Outcome::Created(created))) = response {
            let mut ledger = self.ledger.lock().unwrap();
            for (id, created) in ids.iter().zip(created) {
                match created {
                    Ok(_) => ledger.created(id),
                    Err(why) => ledger.wrong.push(format!("{id} was refused: {why:?}")),
                }
            }
        }
    }

    /// Claims two tasks and completes one of them.
    async fn work(&self) {
        let claim = Claim {
            namespace: namespace(),
            queues: vec![name("q")],
            tasks_max: 2,
            bytes_max: 1 << 20,
            lease_ms: 0,
            claim_id: format!("c{}", self.number()),
            worker: String::new(),
        };
        let response = self.call(Request::Claim { claim, wait_ms: 0 }).await;
        let Some(Response::Claimed(claimed)) = response else {
            return;
        };
        {
            let mut ledger = self.ledger.lock().unwrap();
            for one in &claimed {
                ledger.claimed(&one.task.task, one.token.0);
            }
        }
        let Some(one) = claimed.into_iter().next() else {
            return;
        };
        let id = TaskId::parse(&one.task.task.id).unwrap();
        self.ledger.lock().unwrap().ending(&id.to_string());
        let settle = Settle {
            lease: Lease {
                namespace: namespace(),
                id: id.clone(),
                token: one.token,
            },
            action: SettleAction::Complete {
                result: Bytes::new(),
            },
        };
        let response = self
            .call(Request::Write(Command::Settle(vec![settle])))
            .await;
        if let Some(Response::Outcome(Outcome::Settled(settled))) = response {
            let mut ledger = self.ledger.lock().unwrap();
            match &settled[..] {
                [Ok(_)] => ledger.ended(&id.to_string()),
                other => ledger
                    .wrong
                    .push(format!("{id:?} was not ended: {other:?}")),
            }
        }
    }
}
