//! Orders that are charged, shipped and otherwise refunded, while an operator cancels and retries their steps.
//!
//! The checks see only the bank and the carrier, whose calls take time. A restore may repeat steps, and so ends them.

use std::sync::Mutex;
use std::time::Duration;

use futures::future::join_all;
use sim_os::now;
use taskstore_api::v1::{self, Action, WorkflowStatus};
use taskstore_api::{CallError, Steps};

use super::Client;
use crate::checks::Invariant;
use crate::pick;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const STEPS: [&str; 3] = ["charge", "ship", "refund"];
const LEASE_MS: u64 = 6_000;
const CALL_MS_MAX: u64 = 2_500;
const WORKERS: usize = 2;
const CLAIMS_PER_WORKER: usize = 8;
const ACTIONS: usize = 3;

/// What the bank and the carrier know about one order.
#[derive(Debug, Default, Clone, Copy)]
struct Books {
    is_charged: bool,
    is_shipped: bool,
    is_refunded: bool,
}

struct Order<'a> {
    client: &'a Client,
    name: &'a str,
    queue: String,
    incarnation: u16,
    books: Mutex<Books>,
}

impl Client {
    pub(super) async fn fulfil_order(&self, name: &str) -> Result<(), CallError> {
        let order = Order {
            client: self,
            name,
            queue: format!("orders-{}", self.name),
            incarnation: self.client.incarnation(),
            books: Mutex::default(),
        };
        let steps = STEPS.into_iter().map(|kind| order.step(kind));
        let id = self
            .client
            .create_workflow(self.namespace, steps.fold(Steps::default(), Steps::then))
            .await?;
        tokio::join!(
            join_all((0..WORKERS).map(|_| order.work())),
            order.operate()
        );
        let namespace = self.namespace.to_owned();
        let get = v1::GetWorkflowRequest {
            namespace: namespace.clone(),
            id: id.clone(),
            ..Default::default()
        };
        let status = self.client.call(get).await?.status();
        let books = order.change(|_| {});
        if matches!(
            status,
            WorkflowStatus::Completed | WorkflowStatus::Cancelled | WorkflowStatus::Failed
        ) {
            order.require(
                !books.is_charged || books.is_shipped || books.is_refunded,
                "charged for nothing",
            );
        }
        self.client
            .delete(v1::DeleteRequest {
                namespace,
                id,
                force: true,
            })
            .await
            .map(drop)
    }
}

impl Order<'_> {
    fn id(&self, kind: &str) -> String {
        format!("{}-{kind}", self.name)
    }

    fn step(&self, kind: &str) -> Steps {
        let task = v1::NewTask {
            id: self.id(kind),
            kind: kind.into(),
            cleanup: kind == "refund",
            ..Default::default()
        };
        Steps::new(&self.queue, task)
    }

    async fn operate(&self) {
        for _ in 0..ACTIONS {
            self.client.pause().await;
            let act = v1::ActRequest {
                namespace: self.client.namespace.into(),
                ids: vec![self.id(pick(&STEPS))],
                action: pick(&[Action::Cancel, Action::Run]).into(),
                ..Default::default()
            };
            let _ = self.client.client.act(act).await;
        }
    }

    async fn work(&self) {
        for _ in 0..CLAIMS_PER_WORKER {
            let _ = self.attempt().await;
        }
    }

    async fn attempt(&self) -> Result<(), CallError> {
        let (client, sent) = (&self.client.client, now());
        let claim = v1::ClaimRequest {
            namespace: self.client.namespace.into(),
            queues: vec![self.queue.clone()],
            lease_ms: LEASE_MS,
            wait_ms: 1_000,
            ..Default::default()
        };
        let Some(v1::ClaimedTask {
            task: Some(task),
            lease_token,
            lease_ms,
        }) = client.claim(claim).await?.tasks.pop()
        else {
            return Ok(());
        };
        let is_ours = task.id == self.id(&task.kind);
        if is_ours {
            tokio::time::sleep(Duration::from_millis(fastrand::u64(
                ..pick(&[50, CALL_MS_MAX]),
            )))
            .await;
            // No store can stop a handler that outlives its lease.
            if now() > sent + Duration::from_millis(lease_ms * 2 / 3) {
                return Ok(());
            }
            self.call(&task.kind);
        }
        let lease = v1::Lease {
            namespace: task.namespace,
            id: task.id,
            lease_token,
            ..Default::default()
        };
        match is_ours && !task.cleanup {
            true => self.client.settle_somehow(lease).await,
            false => client
                .complete(v1::CompleteRequest {
                    lease: Some(lease),
                    ..Default::default()
                })
                .await
                .map(drop),
        }
    }

    /// A step's call arrives at the bank or the carrier, which may reject it.
    fn call(&self, kind: &str) {
        let books = self.change(|books| match kind {
            "charge" => books.is_charged = true,
            "ship" => books.is_shipped |= fastrand::bool(),
            _ => books.is_refunded |= books.is_charged && !books.is_shipped,
        });
        if books.is_refunded {
            reach(Milestone::OrderRefunded);
        }
        self.require(
            !(books.is_shipped && books.is_refunded),
            "both shipped and refunded",
        );
        self.require(
            books.is_charged || !books.is_shipped,
            "shipped without a charge",
        );
    }

    fn change(&self, change: impl FnOnce(&mut Books)) -> Books {
        let mut books = self.books.lock().expect("no holder panics");
        change(&mut books);
        *books
    }

    fn require(&self, holds: bool, otherwise: &str) {
        if !holds && self.client.client.incarnation() == self.incarnation {
            fail(Invariant::Workflows.broken(format!("order {} was {otherwise}", self.name)));
        }
    }
}
