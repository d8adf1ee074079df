//! Automatic replacement of a member that is permanently lost: its node dies, its volume is deleted, or its disk is
//! corrupted.

use super::disk::volume;
use crate::cluster::local;
use crate::cluster::store::{READY_TIMEOUT, Store, is_ready, operator_node};
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use crds::names::{self, MemberId};
use crds::status::MemberStatus;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, Secret};
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, ListParams, ObjectMeta, PostParams};
use kube::runtime::wait::await_condition;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Instant;
use tokio::time::timeout;

/// The minimum of `replacement.after`.
pub const AFTER_SECONDS: f64 = 10.0;
/// A hundred tasks fill the log beyond this offset.
const DAMAGED_AT: u64 = 16 << 10;

/// Powers off a follower's node. A new voter starts elsewhere, and the old pod must not rejoin when the node returns.
pub async fn node_lost(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    let lost = follower(&store).await?;
    let node = lost.node.as_deref().context("a member runs on a node")?;
    let node = local::node(node)?;
    load.take_gap_ms();
    local::kill(node).await?;
    replaced(&test, &store, "node_lost", &lost).await?;
    load.await_creates(50).await?;
    test.measure("node_lost_write_gap_ms", load.take_gap_ms());
    let old = store.pods_api().get(&lost.pod).await?;
    ensure!(
        old.metadata.deletion_timestamp.is_some(),
        "the old pod is not being deleted"
    );
    retired(&store, &lost).await?;

    let before = voters(&store.get().await?);
    test.start_node(node).await?;
    stays_out(&store, &load, &lost, &before).await?;
    load.finish().await.map(drop)
}

/// Checks, once the lost member's node is back, that the old pod goes and that the voters stay the same.
pub async fn stays_out(
    store: &Store,
    load: &Load,
    lost: &MemberStatus,
    before: &[MemberId],
) -> Result<()> {
    store.pod_gone(&lost.pod).await?;
    load.await_creates(50).await?;
    retired(store, lost).await?;
    let now = voters(&store.healed(3, READY_TIMEOUT).await?);
    ensure!(now == before, "the voters were {before:?} and are {now:?}");
    Ok(())
}

/// Deletes a follower's PVC and pod, and recreates the PVC without its data. A new voter must start on its own volume,
/// and no member may run on the recreated one.
pub async fn volume_lost(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    load.take_gap_ms();
    let copies = store.claims().list(&ListParams::default()).await?.items;
    let lost = lose_volume(&store).await?;
    let copy = copies.into_iter().find(|one| one.name_any() == lost.pod);
    make_again(&store, copy.context("it had a volume")?).await?;
    replaced(&test, &store, "volume_lost", &lost).await?;
    store.healed(3, READY_TIMEOUT).await?;
    load.await_creates(50).await?;
    test.measure("volume_lost_write_gap_ms", load.take_gap_ms());
    let old = store.pods_api().get_opt(&lost.pod).await?;
    ensure!(old.is_none(), "{} was recreated", lost.pod);
    retired(&store, &lost).await?;
    load.finish().await.map(drop)
}

/// Changes a few bytes in a follower's log. The member must not serve from such a disk.
pub async fn volume_damaged(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    let lost = follower(&store).await?;
    damage(&volume(&store, &lost).await?)?;
    store.kill(&lost.pod).await?;
    replaced(&test, &store, "volume_damaged", &lost).await?;
    store.healed(3, READY_TIMEOUT).await?;
    retired(&store, &lost).await?;
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}

/// Inverts some bytes in the used part of the log's oldest file.
fn damage(volume: &Path) -> Result<()> {
    let entries = |dir: &Path| -> Result<Vec<PathBuf>> {
        let found = fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))?;
        found.map(|entry| Ok(entry?.path())).collect()
    };
    let mut logs = entries(volume)?.into_iter().map(|home| home.join("log"));
    let log = logs.find(|log| log.is_dir());
    let oldest = entries(&log.context("the volume holds no log")?)?;
    let oldest = oldest.into_iter().min().context("the log is empty")?;
    let file = File::options().read(true).write(true).open(&oldest)?;
    let mut bytes = [0; 64];
    file.read_exact_at(&mut bytes, DAMAGED_AT)?;
    file.write_all_at(&bytes.map(|byte| !byte), DAMAGED_AT)?;
    file.sync_all().context("damage the log")
}

/// Deletes a follower's volume and its pod. Returns that member.
pub async fn lose_volume(store: &Store) -> Result<MemberStatus> {
    let lost = follower(store).await?;
    store
        .claims()
        .delete(&lost.pod, &DeleteParams::default())
        .await
        .context("delete the claim")?;
    store
        .pods_api()
        .delete(&lost.pod, &DeleteParams::default())
        .await
        .context("delete the pod")?;
    Ok(lost)
}

/// Recreates the PVC as a backup tool would: same name and labels, no data. Fails if the operator recreated it first.
async fn make_again(store: &Store, copy: PersistentVolumeClaim) -> Result<()> {
    let (claims, name) = (store.claims(), copy.name_any());
    let is_gone = |found: Option<&PersistentVolumeClaim>| found.is_none();
    timeout(
        READY_TIMEOUT,
        await_condition(claims.clone(), &name, is_gone),
    )
    .await
    .context("the claim stays")??;
    let again = PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name),
            labels: copy.metadata.labels,
            ..ObjectMeta::default()
        },
        spec: copy.spec.map(|spec| PersistentVolumeClaimSpec {
            volume_name: None,
            ..spec
        }),
        status: None,
    };
    let made = claims.create(&PostParams::default(), &again).await;
    made.context("make the claim again").map(drop)
}

/// Creates three members under load, with the minimum replacement delay.
pub async fn loaded_with_fast_replacement(test: &TestContext) -> Result<(Store, Load)> {
    let store = test.store("store").await?;
    let after = format!("  replacement: {{ after: {AFTER_SECONDS}s }}\n");
    test.apply(&(small(&store.name, 3) + &after)).await?;
    store.ready(3, READY_TIMEOUT).await?;
    let load = Load::start(&store, "load").await?;
    load.await_creates(100).await?;
    Ok((store, load))
}

/// Returns a follower whose node does not run the active operator.
pub async fn follower(store: &Store) -> Result<MemberStatus> {
    let leader = store.leader().await?;
    let busy = operator_node(&store.kube).await?;
    let status = store.get().await?.status.context("no status")?;
    let mut members = status.members.into_iter();
    members
        .find(|member| member.pod != leader && member.node != busy)
        .context("no follower has a node of its own")
}

/// Waits until a new voter has replaced the lost one and is Ready.
pub async fn replaced(
    test: &TestContext,
    store: &Store,
    name: &str,
    lost: &MemberStatus,
) -> Result<()> {
    let start = Instant::now();
    let is_missed = |cluster: &TaskStoreCluster| {
        let mut members = cluster.status.iter().flat_map(|status| &status.members);
        members.any(|member| member.id == lost.id && member.lost_since.is_some())
    };
    store
        .until("the loss is noticed", READY_TIMEOUT, is_missed)
        .await?;
    let noticed = start.elapsed().as_secs_f64();
    test.measure(&format!("{name}_noticed_seconds"), noticed);
    let is_exchanged = |cluster: &TaskStoreCluster| {
        let voters = voters(cluster);
        voters.len() == 3 && !voters.contains(&lost.id)
    };
    let exchanged = store
        .until("a new voter", READY_TIMEOUT, is_exchanged)
        .await?;
    let seconds = start.elapsed().as_secs_f64() - noticed;
    ensure!(
        // The status stores the time of the loss in whole seconds, rounded up.
        seconds > AFTER_SECONDS - 1.0,
        "replaced after only {seconds} s"
    );
    let measurement = format!("{name}_after_to_voter_seconds");
    test.measure(&measurement, seconds - AFTER_SECONDS);
    store.ready(3, READY_TIMEOUT).await?;
    for voter in voters(&exchanged) {
        let pod = store
            .pods_api()
            .get(&names::pod(&store.name, voter))
            .await?;
        ensure!(is_ready(&pod), "voter {voter} is not Ready");
    }
    Ok(())
}

/// Checks that the member's volume is kept but never used again, and that its certificate is gone.
async fn retired(store: &Store, lost: &MemberStatus) -> Result<()> {
    ensure!(
        store.is_retired(&lost.pod).await?,
        "the volume of {} is not retired",
        lost.id
    );
    let secrets: Api<Secret> = Api::namespaced(store.kube.clone(), &store.namespace);
    let name = names::member_secret(&store.name, lost.id);
    let secret = secrets.get_opt(&name).await?;
    ensure!(secret.is_none(), "the certificate {name} is still there");
    Ok(())
}

pub fn voters(cluster: &TaskStoreCluster) -> Vec<MemberId> {
    let status = cluster.status.as_ref();
    let membership = status.and_then(|status| status.membership.as_ref());
    membership.map_or_else(Vec::new, |known| known.voters.iter().copied().collect())
}
