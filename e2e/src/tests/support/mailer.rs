//! An app in sidecar mode that works through a backlog, one task per pod at a time.

use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::tests::support::poll::poll;
use anyhow::{Result, ensure};
use crds::names::MEMBER_CONTAINER;
use load::queue::Queue;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use taskstore_api::v1;

pub const NAME: &str = "mailer";
/// A task that nobody claims. The image has no `sleep`, so each task waits for this one instead.
const TIMER: &str = "timer";

/// Returns a cluster with three members and without `replicas`, which belongs to its autoscaler.
pub fn cluster(image: &str) -> Value {
    json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster", "metadata": {"name": NAME},
        "spec": {
            "members": 3,
            "storage": {"size": "1Gi", "logBudget": "256Mi"},
            "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}},
            "template": {"spec": {"terminationGracePeriodSeconds": 10, "containers": [{
                "name": "worker", "image": image,
                "args": ["work", "mail", "--concurrency=1", "--", "/taskstore", "task", "get", TIMER, "--wait=2s"],
                "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
                "securityContext": {
                    "allowPrivilegeEscalation": false, "runAsNonRoot": true,
                    "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
                },
            }]}},
        },
    })
}

pub struct Backlog {
    pub queue: Queue,
    created: u64,
}

impl Backlog {
    pub async fn open(store: &Store) -> Result<Self> {
        let client = store.client().await?.with_deadline(READY_TIMEOUT);
        let queue = |name: &str| Queue {
            client: client.clone(),
            namespace: "default".into(),
            name: name.into(),
        };
        let timer = v1::NewTask {
            id: TIMER.into(),
            ..Default::default()
        };
        queue(TIMER).create(vec![timer]).await?;
        Ok(Self {
            queue: queue("mail"),
            created: 0,
        })
    }

    /// For a store whose members have other addresses now.
    pub async fn reconnected(self, store: &Store) -> Result<Self> {
        let created = self.created;
        Ok(Self {
            created,
            ..Self::open(store).await?
        })
    }

    /// Returns how many attempts have ended without completing their task.
    pub async fn repeats(&self) -> Result<u64> {
        let stats = self.queue.stats().await?;
        Ok(stats.lease_expirations_total + stats.failed_total)
    }

    pub async fn add(&mut self, tasks: u64) -> Result<()> {
        let task = |number: u64| v1::NewTask {
            id: number.to_string(),
            lease_ms: 10_000,
            ..Default::default()
        };
        let numbers = self.created..self.created + tasks;
        self.created = numbers.end;
        self.queue.create(numbers.map(task).collect()).await
    }

    /// Adds tasks until this many pods work at once.
    pub async fn await_working(&mut self, pods: u64) -> Result<()> {
        let start = std::time::Instant::now();
        loop {
            let stats = self.queue.stats().await?;
            if stats.running >= pods {
                return Ok(());
            }
            ensure!(
                start.elapsed() < READY_TIMEOUT,
                "fewer than {pods} pods work: {stats:?}"
            );
            self.add((2 * pods).saturating_sub(stats.available).max(1))
                .await?;
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        }
    }

    /// Waits until every task is completed, and returns their number.
    pub async fn finish(&self) -> Result<u64> {
        poll("all tasks are completed", READY_TIMEOUT, || async {
            let stats = self.queue.stats().await?;
            ensure!(
                stats.completed == self.created,
                "{} were created: {stats:?}",
                self.created
            );
            Ok(())
        })
        .await?;
        Ok(self.created)
    }
}

/// Returns the ID of the member's container in each member's pod. A restart changes it.
pub async fn member_containers(store: &Store) -> Result<BTreeMap<String, Option<String>>> {
    let pods = store.pods().await?.into_iter();
    let member = |pod: k8s_openapi::api::core::v1::Pod| {
        let mut sidecars = pod.status?.init_container_statuses?.into_iter();
        let member = sidecars.find(|it| it.name == MEMBER_CONTAINER)?;
        Some((pod.metadata.name?, member.container_id))
    };
    Ok(pods.filter_map(member).collect())
}
