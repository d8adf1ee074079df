//! The leader's volume hangs for good. The store goes on, replaces the member, and loses nothing.

use super::disk::volume;
use super::replace::{AFTER_SECONDS, replaced, stays_out, voters};
use crate::cluster::local::FrozenVolume;
use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::support::fixtures::on_class;
use crate::tests::support::load::Load;
use anyhow::{Context, Result};
use crds::conditions::{self, Reason};
use crds::{ConditionType, TaskStoreCluster};

pub async fn of_the_leader(test: TestContext) -> Result<()> {
    let store = test.store("store").await?;
    let after = format!("  replacement: {{ after: {AFTER_SECONDS}s }}\n");
    test.apply(&(on_class(&store.name, 3, "local-sized-fixed") + &after))
        .await?;
    store.ready(3, READY_TIMEOUT).await?;
    let load = Load::start(&store, "load").await?;
    load.await_creates(100).await?;
    let leader = store.leader().await?;
    let members = store.get().await?.status.context("no status")?.members;
    let sick = members
        .iter()
        .find(|it| it.pod == leader)
        .context("no leader")?;

    load.take_gap_ms();
    let frozen = FrozenVolume::freeze(volume(&store, sick).await?)?;
    let has_stepped_aside = |cluster: &TaskStoreCluster| {
        cluster.status.as_ref().is_some_and(|status| {
            let degraded = conditions::get(&status.conditions, ConditionType::Degraded);
            status.leader.as_ref().is_some_and(|it| *it != leader)
                && degraded.is_some_and(|it| {
                    it.reason == Reason::DiskStalled.as_str() && it.message.contains(&leader)
                })
        })
    };
    store
        .until(
            "status names the stalled member",
            READY_TIMEOUT,
            has_stepped_aside,
        )
        .await?;
    load.await_creates(50).await?;
    replaced(&test, &store, "disk_stalled", sick).await?;
    load.await_creates(50).await?;
    test.measure("disk_stalled_write_gap_ms", load.take_gap_ms());
    load.finish().await?;

    // Its pod cannot end before the volume thaws.
    let (load, before) = (
        Load::start(&store, "later").await?,
        voters(&store.get().await?),
    );
    drop(frozen);
    stays_out(&store, &load, sick, &before).await?;
    load.finish().await.map(drop)
}
