//! Quorum loss: two of three nodes lose power under load. The cluster reports the survivor, waits for confirmation, and
//! recovers from it.

use crate::cluster::local;
use crate::cluster::store::{READY_TIMEOUT, Store, operator_node};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::load::{Ledger, Load};
use anyhow::{Context, Result, ensure};
use crds::conditions::get;
use crds::names::MemberId;
use crds::status::{MemberStatus, RecoveryOffer};
use crds::{ConditionType, Reason, TaskStoreCluster};
use std::time::Instant;
use taskstore_api::{TaskStoreClient, v1};

/// Each leadership transfer picks one of two members, so this many practically always suffice.
const TRANSFERS_MAX: usize = 20;
pub const HELD_NAMESPACE: &str = "held";
const HELD_QUEUE: &str = "held";

pub async fn recovered(test: TestContext) -> Result<()> {
    let BeforeLoss {
        store,
        survivor,
        lost,
        ledger,
        client,
        held,
    } = BeforeLoss::of(&test, Survivor::Leader).await?;

    let nodes = nodes(&lost)?;
    let load = Load::start(&store, "meanwhile").await?;
    load.await_creates(100).await?;
    let start = Instant::now();
    for node in &nodes {
        local::kill(node).await?;
    }
    let offer = await_recovery_offer(&store).await?;
    test.measure_since("majority_lost_offer_seconds", start);
    check_offer(&store, &offer, &survivor, &lost).await?;

    let nonce = offer.nonce.context("an offer has a nonce")?;
    let start = Instant::now();
    acknowledge(&store, &nonce).await?;
    accept(&store, &lost).await?;
    create(&client, "after").await?;
    test.measure_since("majority_lost_writable_seconds", start);
    store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("majority_lost_whole_seconds", start);

    ledger.check(&client).await.context("after the recovery")?;
    check_held(&client, &held).await?;
    check_retired(&store, &lost).await?;
    load.await_creates(50).await?;
    let finished = load.finish().await;
    finished.context("the load that ran when quorum was lost")?;

    for node in &nodes {
        test.start_node(node).await?;
    }
    check_lost_members_stay_out(&store, &lost).await
}

/// Checks that the lost members do not rejoin when their nodes return.
pub async fn check_lost_members_stay_out(store: &Store, lost: &[MemberStatus]) -> Result<()> {
    for member in lost {
        store.pod_gone(&member.pod).await?;
    }
    let is_over = |cluster: &TaskStoreCluster| {
        let mut members = cluster.status.iter().flat_map(|status| &status.members);
        members.all(|member| member.id.incarnation() == 2)
    };
    store
        .until("the lost incarnation is gone", READY_TIMEOUT, is_over)
        .await?;
    store.healed(3, READY_TIMEOUT).await?;
    check_retired(store, lost).await?;
    let after = Load::start(store, "after").await?;
    after.await_creates(50).await?;
    after.finish().await.map(drop)
}

/// A three-member cluster before quorum loss, with the state to check afterwards.
pub struct BeforeLoss {
    pub store: Store,
    pub survivor: MemberStatus,
    pub lost: Vec<MemberStatus>,
    pub ledger: Ledger,
    pub client: TaskStoreClient,
    /// A task that is running.
    pub held: v1::ClaimedTask,
}

/// The kind of member that survives. Everything acknowledged is on the leader's disk, and on a follower's a
/// moment later.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Survivor {
    Leader,
    Follower,
}

impl BeforeLoss {
    pub async fn of(test: &TestContext, survives: Survivor) -> Result<Self> {
        let (store, load) = loaded(test, 3).await?;
        Self::with(store, load, survives).await
    }

    /// Chooses the survivor and stops the load. From then on the members must stay on their nodes.
    pub async fn with(store: Store, load: Load, survives: Survivor) -> Result<Self> {
        let (survivor, lost) = choose_survivor(&store, survives).await?;
        let ledger = load.finish().await?;
        let client = store.client().await?.with_deadline(READY_TIMEOUT);
        let held = hold(&client).await?;
        Ok(Self {
            store,
            survivor,
            lost,
            ledger,
            client,
            held,
        })
    }

    /// Makes sure that one of the members to be lost leads, because the survivor may have been elected since it
    /// was chosen.
    pub async fn transfer_leadership_to_lost(&self) -> Result<()> {
        for _ in 0..TRANSFERS_MAX {
            self.store.healed(3, READY_TIMEOUT).await?;
            if self.store.leader().await? != self.survivor.pod {
                return Ok(());
            }
            self.store.delete_pod(&self.survivor.pod).await?;
        }
        anyhow::bail!("{} keeps being elected", self.survivor.pod)
    }
}

/// Chooses the survivor, a leader or a follower, and the members to lose. None of the latter may share a node
/// with the survivor or with the active operator.
async fn choose_survivor(
    store: &Store,
    survives: Survivor,
) -> Result<(MemberStatus, Vec<MemberStatus>)> {
    let busy = operator_node(&store.kube).await?;
    for _ in 0..TRANSFERS_MAX {
        let cluster = store.healed(3, READY_TIMEOUT).await?;
        let members = cluster.status.context("no status")?.members;
        let leader = store.leader().await?;
        for survivor in &members {
            let is_leader = survivor.pod == leader;
            let others = members.iter().filter(|other| other.id != survivor.id);
            let is_apart = |other: &MemberStatus| other.node != busy && other.node != survivor.node;
            if is_leader == (survives == Survivor::Leader) && others.clone().all(is_apart) {
                return Ok((survivor.clone(), others.cloned().collect()));
            }
        }
        store.delete_pod(&leader).await?;
    }
    anyhow::bail!("every choice of survivor would take down the operator's node")
}

pub fn nodes(lost: &[MemberStatus]) -> Result<Vec<&'static local::Node>> {
    let names = lost.iter().map(|member| member.node.as_deref());
    names
        .map(|name| local::node(name.context("a member runs on a node")?))
        .collect()
}

/// Creates and claims a task, so that it is running when quorum is lost.
pub async fn hold(client: &TaskStoreClient) -> Result<v1::ClaimedTask> {
    create(client, HELD_QUEUE).await?;
    claim(client).await
}

/// Creates one task. Returns once it is acknowledged.
pub async fn create(client: &TaskStoreClient, queue: &str) -> Result<()> {
    let task = v1::NewTask {
        lease_ms: 3_600_000,
        ..v1::NewTask::default()
    };
    let create = v1::CreateRequest {
        namespace: HELD_NAMESPACE.to_owned(),
        queue: queue.to_owned(),
        task: Some(task),
    };
    client.create(create).await.context("create")?;
    Ok(())
}

async fn claim(client: &TaskStoreClient) -> Result<v1::ClaimedTask> {
    let claim = v1::ClaimRequest {
        namespace: HELD_NAMESPACE.to_owned(),
        queues: vec![HELD_QUEUE.to_owned()],
        wait_ms: 30_000,
        ..v1::ClaimRequest::default()
    };
    let tasks = client.claim(claim).await.context("claim")?.tasks;
    if let Some(task) = tasks.into_iter().next() {
        return Ok(task);
    }
    let all = v1::ListRequest {
        namespace: HELD_NAMESPACE.to_owned(),
        queue: HELD_QUEUE.to_owned(),
        ..v1::ListRequest::default()
    };
    let there = client.list(all).await.context("list")?.tasks;
    anyhow::bail!("nothing was claimed, and the queue holds {there:?}")
}

pub async fn await_recovery_offer(store: &Store) -> Result<RecoveryOffer> {
    let offer = |cluster: &TaskStoreCluster| {
        let status = cluster.status.clone()?;
        status.recovery.filter(|offer| offer.nonce.is_some())
    };
    let what = "a recovery is offered";
    let found = store
        .until(what, READY_TIMEOUT, |cluster| offer(cluster).is_some())
        .await?;
    offer(&found).context(what)
}

pub async fn check_offer(
    store: &Store,
    offer: &RecoveryOffer,
    survivor: &MemberStatus,
    lost: &[MemberStatus],
) -> Result<()> {
    let missing: Vec<MemberId> = lost.iter().map(|member| member.id).collect();
    ensure!(
        offer.source == Some(survivor.id) && offer.missing == missing,
        "{} is left, and the offer says {offer:?}",
        survivor.id
    );
    let status = store.get().await?.status.context("no status")?;
    let quorate = get(&status.conditions, ConditionType::Quorate).context("no Quorate")?;
    ensure!(
        quorate.reason == Reason::QuorumLost.as_str() && quorate.message.contains("would lose"),
        "Quorate says {quorate:?}"
    );
    Ok(())
}

/// Confirms the recovery. Pods on dead nodes cannot be confirmed as stopped, so it must wait and list them.
pub async fn acknowledge(store: &Store, nonce: &str) -> Result<()> {
    store
        .patch(&format!(r#"{{"recovery": {{"acknowledge": "{nonce}"}}}}"#))
        .await?;
    let waits = |cluster: &TaskStoreCluster| {
        let status = cluster.status.clone().unwrap_or_default();
        let reported = get(&status.conditions, ConditionType::Progressing);
        reported
            .is_some_and(|reported| reported.message.contains("spec.recovery.acceptUnconfirmed"))
    };
    let found = store
        .until(
            "the recovery waits for the user to accept the unconfirmed pods",
            READY_TIMEOUT,
            waits,
        )
        .await?;
    let identity = found.status.and_then(|status| status.identity);
    ensure!(
        identity.is_some_and(|identity| identity.incarnation == 1),
        "the recovery went on before the user accepted"
    );
    Ok(())
}

pub async fn accept(store: &Store, lost: &[MemberStatus]) -> Result<()> {
    let ids: Vec<String> = lost.iter().map(|member| member.id.to_string()).collect();
    let ids = ids.join(", ");
    store
        .patch(&format!(
            r#"{{"recovery": {{"acceptUnconfirmed": [{ids}]}}}}"#
        ))
        .await
}

/// Checks that the task that was running can be claimed again under a higher token, as if it had never been
/// claimed.
pub async fn check_held(client: &TaskStoreClient, held: &v1::ClaimedTask) -> Result<()> {
    let again = claim(client).await?;
    let task = again.task.clone().context("a claim without its task")?;
    ensure!(
        again.lease_token > held.lease_token && task.attempts == 1 && task.lease_expirations == 0,
        "claimed again under {} after {}: {task:?}",
        again.lease_token,
        held.lease_token
    );
    let complete = |token: u64| v1::CompleteRequest {
        lease: Some(v1::Lease {
            namespace: HELD_NAMESPACE.to_owned(),
            id: task.id.clone(),
            lease_token: token,
            ..Default::default()
        }),
        ..v1::CompleteRequest::default()
    };
    let late = client.complete(complete(held.lease_token)).await;
    ensure!(
        late.as_ref()
            .is_err_and(taskstore_api::CallError::is_lease_lost),
        "the token of the lost incarnation is still valid: {late:?}"
    );
    client.complete(complete(again.lease_token)).await?;
    Ok(())
}

pub async fn check_retired(store: &Store, lost: &[MemberStatus]) -> Result<()> {
    for member in lost {
        ensure!(
            store.is_retired(&member.pod).await?,
            "the volume of {} is not retired",
            member.id
        );
    }
    Ok(())
}
