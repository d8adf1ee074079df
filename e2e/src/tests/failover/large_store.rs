//! Replacement and scale-out under sustained writes, in a store that is eight times as large as its log.

use super::replace::lose_volume;
use crate::cluster::store::Store;
use crate::tests::TestContext;
use crate::tests::lifecycle::scale::resize;
use crate::tests::operator::plugin::Plugin;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use crds::TaskStoreCluster;
use load::queue::Queue;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use taskstore_api::v1;
use tokio::time::{MissedTickBehavior, interval};

/// As in `small`.
const LOG_MIB: usize = 256;
const PAYLOAD_BYTES: usize = 1 << 20;
const WRITE_INTERVAL: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_mins(8);

pub async fn heals_and_grows(test: TestContext) -> Result<()> {
    let store = test.store("store").await?;
    let manifest = small(&store.name, 3).replace("size: 1Gi", "size: 10Gi");
    test.apply(&(manifest + "  replacement: { after: 10s }\n"))
        .await?;
    store.ready(3, TIMEOUT).await?;
    let mut backlog = Backlog {
        queue: Queue {
            client: store.client().await?.with_deadline(TIMEOUT),
            namespace: "backlog".into(),
            name: "large".into(),
        },
        acknowledged: BTreeSet::new(),
    };
    for _ in 0..8 * (LOG_MIB << 20) / PAYLOAD_BYTES {
        backlog.create().await?;
    }
    let load = Load::start(&store, "load").await?;
    let newest = tokio::select! {
        failed = backlog.grow() => return failed,
        newest = replace_and_scale(&test, &store) => newest?,
    };
    test.measure("large_store_write_gap_ms", load.take_gap_ms());
    // Claims read the leader's payloads, and this member has most of them from a snapshot.
    Plugin::of(&test)
        .await?
        .switchover_to(&store, &newest)
        .await?;
    load.finish().await?;
    backlog.drain().await
}

/// Returns the pod of the newest member.
async fn replace_and_scale(test: &TestContext, store: &Store) -> Result<String> {
    let shows_progress = |cluster: &TaskStoreCluster| {
        let mut members = cluster.status.iter().flat_map(|status| &status.members);
        members.any(|it| it.catch_up.as_ref().is_some_and(|it| it.percent.is_some()))
    };
    let began = Instant::now();
    lose_volume(store).await?;
    store
        .until("status shows the transfer", TIMEOUT, shows_progress)
        .await?;
    store.healed(3, TIMEOUT).await?;
    test.measure("large_store_replace_seconds", began.elapsed().as_secs_f64());
    let began = Instant::now();
    resize(store, 5).await?;
    let status = store.healed(5, TIMEOUT).await?.status;
    test.measure(
        "large_store_scale_3_to_5_seconds",
        began.elapsed().as_secs_f64(),
    );
    Ok(status
        .and_then(|mut it| it.members.pop())
        .context("it has members")?
        .pod)
}

struct Backlog {
    queue: Queue,
    acknowledged: BTreeSet<String>,
}

impl Backlog {
    async fn create(&mut self) -> Result<()> {
        let id = format!("{:08}", self.acknowledged.len());
        let task = v1::NewTask {
            payload: payload(&id),
            id: id.clone(),
            ..Default::default()
        };
        self.queue.create(vec![task]).await?;
        self.acknowledged.insert(id);
        Ok(())
    }

    /// Returns only an error.
    async fn grow(&mut self) -> Result<()> {
        let mut ticks = interval(WRITE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.create().await?;
        }
    }

    async fn drain(mut self) -> Result<()> {
        while let Some(missing) = self.acknowledged.first() {
            let request = v1::ClaimRequest {
                max_tasks: 8,
                wait_ms: 60_000,
                ..Default::default()
            };
            let claimed = self.queue.claim(request).await?;
            ensure!(!claimed.is_empty(), "task {missing} is lost");
            for task in claimed.iter().flat_map(|it| &it.task) {
                ensure!(
                    task.payload == payload(&task.id),
                    "task {} has a wrong payload",
                    task.id
                );
                self.acknowledged.remove(&task.id);
            }
            self.queue.complete(claimed, |_| Bytes::new()).await?;
        }
        Ok(())
    }
}

fn payload(id: &str) -> Bytes {
    id.repeat(PAYLOAD_BYTES / id.len()).into()
}
