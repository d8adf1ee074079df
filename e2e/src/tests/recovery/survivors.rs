//! Three of five members are lost with their volumes. One survivor is behind, so recovery must choose the other.

use super::quorum_loss::{await_recovery_offer, check_offer, check_retired, create};
use crate::cluster::local::{self, Frozen};
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::status::{MemberStatus, RecoveryOffer};
use kube::api::DeleteParams;
use std::time::Instant;

pub async fn two_of_five(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 5).await?;
    let members = store.healed(5, READY_TIMEOUT).await?;
    let members = members.status.context("no status")?.members;
    let leader = store.leader().await?;
    // Everything that was acknowledged is on the leader's disk.
    let (mut ahead, mut lost): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|member| member.pod == leader);
    let ahead = ahead.pop().context("one of them leads")?;
    let behind = lost.pop().context("others follow")?;

    let paused = Frozen::pod(&uid(&store, &behind).await?)?;
    load.await_creates(100).await?;
    let ledger = load.finish().await?;
    for member in &lost {
        lose(&store, member).await?;
    }
    // A running leader would send the other survivor what it has missed.
    local::kill_pod(&uid(&store, &ahead).await?).await?;
    drop(paused);

    let offer = await_recovery_offer(&store).await?;
    check_offer(&store, &offer, &ahead, &lost).await?;
    ensure!(
        last_index(&offer, &ahead) > last_index(&offer, &behind),
        "the offer does not show that one survivor was behind: {offer:?}"
    );
    let start = Instant::now();
    let nonce = offer.nonce.context("an offer has a nonce")?;
    let word = format!(r#"{{"recovery": {{"acknowledge": "{nonce}"}}}}"#);
    store.patch(&word).await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    create(&client, "after").await?;
    test.measure_since("two_survive_writable_seconds", start);
    ledger.check(&client).await.context("after the recovery")?;
    store.ready(5, READY_TIMEOUT).await?;
    check_retired(&store, &[behind]).await
}

async fn uid(store: &Store, member: &MemberStatus) -> Result<String> {
    let pod = store.pods_api().get(&member.pod).await?;
    pod.metadata.uid.context("a pod has a UID")
}

/// Kills a member and deletes its volume and pod at once.
async fn lose(store: &Store, member: &MemberStatus) -> Result<()> {
    let now = DeleteParams::default().grace_period(0);
    local::kill_pod(&uid(store, member).await?).await?;
    store.claims().delete(&member.pod, &now).await?;
    store.pods_api().delete(&member.pod, &now).await?;
    Ok(())
}

fn last_index(offer: &RecoveryOffer, member: &MemberStatus) -> Option<u64> {
    let mut survivors = offer.survivors.iter();
    let survivor = survivors.find(|survivor| survivor.id == member.id)?;
    Some(survivor.last_log.index)
}
