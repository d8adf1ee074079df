//! Two of three members, including the leader, are partitioned and keep serving their side while the user recovers from
//! the third. They must never serve a client that has seen the new incarnation.

use super::quorum_loss::{
    BeforeLoss, Survivor, accept, acknowledge, await_recovery_offer, check_held,
    check_lost_members_stay_out, check_offer, create, hold, nodes,
};
use crate::cluster::local::{self, Node};
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use crds::names::CLIENT_PORT;
use crds::status::MemberStatus;
use std::path::PathBuf;
use std::time::Duration;
use taskstore_api::{CallError, Endpoints, TaskStoreClient, v1};

/// A client retries a rejected call on other members until this deadline.
const RETRY_DEADLINE: Duration = Duration::from_secs(3);

pub async fn majority(test: TestContext) -> Result<()> {
    let before = BeforeLoss::of(&test, Survivor::Follower).await?;
    let partition = Partition::of(&before.store, &before.lost).await?;
    let stale = stale_nonce(&before, &partition).await?;
    local::cut(&partition.nodes).await?;
    let recover_during_partition = recover_during_partition(&before, &partition, &stale).await;
    partition.heal().await?;
    recover_during_partition?;
    check_lost_members_stay_out(&before.store, &before.lost).await
}

/// Partitions the quorum and heals it before the user confirms. A late confirmation must have no effect, even in the
/// next partition. Returns the stale nonce.
async fn stale_nonce(before: &BeforeLoss, partition: &Partition) -> Result<String> {
    local::cut(&partition.nodes).await?;
    let offer = await_recovery_offer(&before.store).await;
    partition.heal().await?;
    let nonce = offer?.nonce.context("an offer has a nonce")?;
    let is_void = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        status.is_some_and(|status| status.recovery.is_none())
    };
    before
        .store
        .until("the offer expires", READY_TIMEOUT, is_void)
        .await?;
    create(&before.client, "returned").await?;
    let late = format!(r#"{{"recovery": {{"acknowledge": "{nonce}"}}}}"#);
    before.store.patch(&late).await?;
    Ok(nonce)
}

async fn recover_during_partition(
    before: &BeforeLoss,
    partition: &Partition,
    stale: &str,
) -> Result<()> {
    let BeforeLoss {
        store,
        survivor,
        lost,
        ledger,
        client,
        held,
    } = before;
    let offer = await_recovery_offer(store).await?;
    check_offer(store, &offer, survivor, lost).await?;
    partition.serves().await?;
    ensure!(
        offer.nonce.as_deref() != Some(stale),
        "the nonce of the earlier offer is valid again"
    );
    acknowledge(store, &offer.nonce.context("an offer has a nonce")?).await?;
    accept(store, lost).await?;
    create(client, "after").await?;
    store.ready(3, READY_TIMEOUT).await?;
    ledger.check(client).await.context("after the recovery")?;
    check_held(client, held).await?;
    partition.check_fenced_off(client).await
}

/// The partitioned members, as a client on their side sees them.
pub struct Partition {
    pub nodes: Vec<&'static Node>,
    endpoints: Endpoints,
    token_file: PathBuf,
}

impl Partition {
    pub async fn of(store: &Store, members: &[MemberStatus]) -> Result<Self> {
        let mut endpoints = store.endpoints().await?;
        endpoints.addresses.clear();
        for member in members {
            let status = store.pods_api().get(&member.pod).await?.status;
            let ip = status.and_then(|status| status.pod_ip);
            let ip = ip.context("a member has an address")?;
            endpoints.addresses.push(format!("{ip}:{CLIENT_PORT}"));
        }
        Ok(Self {
            nodes: nodes(members)?,
            endpoints,
            token_file: store.current_token_file().await?,
        })
    }

    pub async fn heal(&self) -> Result<()> {
        for node in &self.nodes {
            local::heal(node).await?;
        }
        Ok(())
    }

    /// Checks that the members still serve: they have a quorum and do not know about the recovery.
    pub async fn serves(&self) -> Result<v1::ClaimedTask> {
        let held = self.hold(0, READY_TIMEOUT).await;
        held.context("the partitioned quorum should serve")
    }

    /// Checks that these members issue lower lease tokens than the recovered cluster, and reject a client that has seen
    /// its incarnation.
    pub async fn check_fenced_off(&self, client: &TaskStoreClient) -> Result<()> {
        let (ours, theirs) = (hold(client).await?, self.serves().await?);
        ensure!(
            ours.lease_token > theirs.lease_token,
            "token {} of the partitioned members is not below {}",
            theirs.lease_token,
            ours.lease_token
        );
        let is_rejected = |held: &Result<v1::ClaimedTask>| {
            let error = held.as_ref().err();
            let error = error.and_then(|error| error.downcast_ref::<CallError>());
            error.is_some_and(|error| error.reason() == "WRONG_INCARNATION")
        };
        let mut held = self.hold(client.incarnation(), RETRY_DEADLINE).await;
        if held.is_err() && !is_rejected(&held) {
            // The deadline may have interrupted the last attempt, and hidden the rejection reason.
            held = self.hold(client.incarnation(), RETRY_DEADLINE).await;
        }
        ensure!(
            is_rejected(&held),
            "a client that has seen incarnation {} was not rejected: {held:?}",
            client.incarnation()
        );
        Ok(())
    }

    /// Checks that the members serve nobody, because they have no quorum.
    pub async fn check_unavailable(&self) -> Result<()> {
        let held = self.hold(0, RETRY_DEADLINE).await;
        ensure!(
            held.is_err(),
            "the partitioned members serve without a quorum: {held:?}"
        );
        Ok(())
    }

    /// Creates and claims a task inside the partition, with a client that has seen `incarnation` (0 for none).
    async fn hold(&self, incarnation: u16, deadline: Duration) -> Result<v1::ClaimedTask> {
        let (endpoints, token_file) = (self.endpoints.clone(), self.token_file.clone());
        local::on_node(self.nodes[0], move || async move {
            let client = TaskStoreClient::connect(&endpoints)?.with_token_file(token_file);
            hold(&client.with_incarnation(incarnation).with_deadline(deadline)).await
        })
        .await
    }
}
