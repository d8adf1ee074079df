//! Records all writes to a cluster's objects in a single order. That works because a resourceVersion is etcd's
//! revision, which is global across kinds.

use crate::cluster::store::Store;
use anyhow::{Context, Result};
use crds::TaskStoreCluster;
use crds::names;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Resource;
use kube::api::{Api, ListParams, WatchEvent, WatchParams};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// The API server itself ends a watch after five minutes. No change here takes that long.
const WATCH_SECONDS: u32 = 290;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Everything that was written since `start`. Recording ends when this is dropped.
pub struct History {
    pub clusters: Record<TaskStoreCluster>,
    pub pods: Record<Pod>,
    pub budgets: Record<PodDisruptionBudget>,
}

impl History {
    pub async fn start(store: &Store) -> Result<Self> {
        let (kube, namespace) = (&store.kube, store.namespace.as_str());
        let name = |name: &str| format!("metadata.name={name}");
        let none = WatchParams::default();
        let params = |fields: &str| none.clone().timeout(WATCH_SECONDS).fields(fields);
        let pods = none.clone().timeout(WATCH_SECONDS);
        let pods = pods.labels(&names::pod_selector(&store.name));
        let budget = names::disruption_budget(&store.name);
        Ok(Self {
            clusters: record(
                Api::namespaced(kube.clone(), namespace),
                params(&name(&store.name)),
            )
            .await?,
            pods: record(Api::namespaced(kube.clone(), namespace), pods).await?,
            budgets: record(
                Api::namespaced(kube.clone(), namespace),
                params(&name(&budget)),
            )
            .await?,
        })
    }
}

/// All writes of one kind of object, each with its revision.
pub struct Record<K> {
    seen: Arc<Mutex<Vec<(u64, K)>>>,
    task: JoinHandle<()>,
}

impl<K> Drop for Record<K> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<K: Clone> Record<K> {
    pub fn all(&self) -> Vec<(u64, K)> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.clone()
    }

    /// Waits for the first write that matches.
    pub async fn first(
        &self,
        what: &str,
        limit: Duration,
        wanted: impl Fn(u64, &K) -> bool,
    ) -> Result<(u64, K)> {
        let start = Instant::now();
        loop {
            let found = self.all().into_iter().find(|(at, one)| wanted(*at, one));
            if let Some(found) = found {
                return Ok(found);
            }
            anyhow::ensure!(
                start.elapsed() < limit,
                "{what}: timed out after {} s",
                limit.as_secs()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Starts to record, beginning with the objects that exist now.
async fn record<K>(api: Api<K>, params: WatchParams) -> Result<Record<K>>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
{
    let there = ListParams {
        label_selector: params.label_selector.clone(),
        field_selector: params.field_selector.clone(),
        ..ListParams::default()
    };
    let there = api.list(&there).await.context("list")?;
    let from = there.metadata.resource_version.unwrap_or_default();
    let mut events = api.watch(&params, &from).await.context("watch")?.boxed();
    let there = there.items.into_iter().map(|one| (revision(&one), one));
    let seen = Arc::new(Mutex::new(there.collect::<Vec<_>>()));
    let kept = seen.clone();
    let task = tokio::spawn(async move {
        while let Some(Ok(event)) = events.next().await {
            if let WatchEvent::Added(one) | WatchEvent::Modified(one) | WatchEvent::Deleted(one) =
                event
            {
                let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
                kept.push((revision(&one), one));
            }
        }
    });
    Ok(Record { seen, task })
}

fn revision(one: &impl Resource) -> u64 {
    let at = one.meta().resource_version.as_deref();
    at.and_then(|at| at.parse().ok()).unwrap_or(0)
}
