//! A standby in a second namespace, which shares only the bucket with its primary. Clients know both addresses.

use super::restore::check_until;
use super::s3::take_backup;
use super::takeover::{HOST, apply, promote, spec, wait};
use crate::cluster::bucket;
use crate::cluster::local::Frozen;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::lifecycle::upgrade::level;
use crate::tests::recovery::quorum_loss::create;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::names::{CLIENT_PORT, label};
use crds::status::Restored;
use crds::{ConditionType, Reason, TaskStoreCluster};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};
use taskstore_api::{Endpoints, Pem, Trust};

const STORE: &str = "store";

pub async fn switchover_and_failover(test: TestContext) -> Result<()> {
    with_second_site(test, |east, west| {
        Box::pin(switch_and_fail_over(east, west))
    })
    .await
}

pub async fn held_upgrade(test: TestContext) -> Result<()> {
    with_second_site(test, |east, west| Box::pin(upgrade_and_revert(east, west))).await
}

type Scenario = for<'a> fn(&'a TestContext, &'a TestContext) -> BoxFuture<'a, Result<()>>;

async fn with_second_site(test: TestContext, run: Scenario) -> Result<()> {
    let west = TestContext {
        namespace: format!("{}-west", test.namespace),
        ..test.clone()
    };
    let namespace = ["create", "namespace", &west.namespace];
    test.cluster.kubectl(&namespace).await?;
    let outcome = run(&test, &west).await;
    if outcome.is_err() {
        let describe = ["describe", "taskstorerestores,taskstoreclusters,pods"];
        eprintln!("{}", west.kubectl(&describe).await.unwrap_or_default());
        let logs = [
            "logs",
            "--selector",
            label::CLUSTER,
            "--prefix",
            "--tail=60",
        ];
        eprintln!("{}", west.kubectl(&logs).await.unwrap_or_default());
    }
    let delete = ["delete", "namespace", &west.namespace, KUBECTL_TIMEOUT];
    outcome.and(test.cluster.kubectl(&delete).await.map(drop))
}

/// Neither a snapshot nor a switchover on the next version keeps the old one from opening the store.
async fn upgrade_and_revert(test: &TestContext, west: &TestContext) -> Result<()> {
    let next = images::next_version().await?;
    test.cluster.load(&next.archive).await?;
    bucket::make().await?;
    let mut spec = spec(test)?;
    let east = Site::open(test, &spec).await?;
    apply(test, "TaskStoreCluster", STORE, spec.clone()).await?;
    let held = level(&east.store.ready(3, READY_TIMEOUT).await?).context("no feature level")?;
    spec["image"] = json!(next.reference);
    let west = Site::open(west, &spec).await?;
    west.follow(&east).await?;
    let ca_file = tempfile::NamedTempFile::new()?;
    let endpoints = endpoints(ca_file.path(), [&east, &west]).await?;
    let load = Load::start_at(&east.store, &endpoints, "upgrade").await?;

    east.store
        .patch(&json!({"image": next.reference, "featureLevel": held}).to_string())
        .await?;
    east.await_reason(ConditionType::FeatureLevelHeld, Reason::HeldBySpec)
        .await?;
    take_backup(&east.store, "upgraded").await?;
    ensure!(west.promote("Switchover").await?.lossless);
    west.await_reason(
        ConditionType::FeatureLevelHeld,
        Reason::FinalizationScheduled,
    )
    .await?;
    take_backup(&west.store, "promoted").await?;

    west.store.patch(r#"{"image": null}"#).await?;
    let reverted = west.store.rolled_out(3, READY_TIMEOUT).await?;
    let image = reverted.status.as_ref().and_then(|it| it.template.as_ref());
    ensure!(
        image.is_some_and(|it| it.image != next.reference) && level(&reverted) == Some(held),
        "{:?}",
        reverted.status
    );
    load.await_creates(100).await?;

    west.store
        .patch(&json!({"image": next.reference, "featureLevel": held + 1}).to_string())
        .await?;
    let is_final = |cluster: &TaskStoreCluster| level(cluster) == Some(held + 1);
    west.store
        .until("the upgrade is final", READY_TIMEOUT, is_final)
        .await?;
    load.finish().await.map(drop)
}

async fn switch_and_fail_over(test: &TestContext, west: &TestContext) -> Result<()> {
    bucket::make().await?;
    let spec = spec(test)?;
    let (east, west) = (
        Site::open(test, &spec).await?,
        Site::open(west, &spec).await?,
    );
    apply(test, "TaskStoreCluster", STORE, spec).await?;
    west.follow(&east).await?;

    let ca_file = tempfile::NamedTempFile::new()?;
    let endpoints = endpoints(ca_file.path(), [&east, &west]).await?;
    let load = Load::start_at(&east.store, &endpoints, "switchover").await?;
    for (old, new) in [(&east, &west), (&west, &east)] {
        load.await_creates(100).await?;
        load.take_gap_ms();
        let restored = new.promote("Switchover").await?;
        load.await_creates(100).await?;
        test.measure("switchover_write_gap_ms", load.take_gap_ms());
        ensure!(restored.lossless, "{restored:?}");
        old.await_sealed().await?;
        old.delete().await?;
        old.follow(new).await?;
        trust(ca_file.path(), [old, new]).await?;
    }
    load.finish().await?;
    fail_over(&east, &west, &endpoints).await
}

/// Fails over from a frozen primary, which must seal itself when it thaws.
async fn fail_over(old: &Site, new: &Site, endpoints: &Endpoints) -> Result<()> {
    let load = Load::start_at(&old.store, endpoints, "before").await?;
    load.await_creates(1_000).await?;
    let stale = old
        .store
        .client_of_each(&Pem::Text(old.store.ca_pem().await?))
        .await?;
    let pods = old.store.pods().await?;
    let uids = pods.iter().filter_map(|pod| pod.metadata.uid.as_deref());
    let frozen = uids.map(Frozen::pod).collect::<Result<Vec<_>>>()?;
    let ledger = load.stop().await;

    let start = Instant::now();
    let restored = new.promote("Failover").await?;
    new.test.measure_since("failover_to_serving_seconds", start);
    let client = old
        .store
        .client_at(endpoints)
        .await?
        .with_deadline(READY_TIMEOUT);
    check_until(&new.test, "failover", &ledger, &client, &restored).await?;

    let load = Load::start_at(&old.store, endpoints, "after").await?;
    drop(frozen);
    for client in stale {
        let client = client.with_deadline(Duration::from_secs(3));
        let created = create(&client, "stale").await;
        ensure!(created.is_err(), "the old primary accepted a write");
    }
    old.await_sealed().await?;
    load.await_creates(100).await?;
    load.finish().await.map(drop)
}

async fn endpoints(ca_file: &Path, sites: [&Site; 2]) -> Result<Endpoints> {
    trust(ca_file, sites).await?;
    Ok(Endpoints {
        addresses: sites.map(|site| site.address.clone()).into(),
        trust: Trust::Tls {
            ca: Pem::File(ca_file.to_owned()),
            server_name: Some(HOST.to_owned()),
            identity: None,
        },
    })
}

/// Replaces the CA file in one step, as the kubelet does.
async fn trust(file: &Path, sites: [&Site; 2]) -> Result<()> {
    let bundle = sites[0].store.ca_pem().await? + &sites[1].store.ca_pem().await?;
    let next = file.with_extension("next");
    std::fs::write(&next, bundle)?;
    Ok(std::fs::rename(next, file)?)
}

struct Site {
    test: TestContext,
    store: Store,
    spec: Value,
    /// Of a Service that outlives the site's stores, as a DNS name would.
    address: String,
}

impl Site {
    async fn open(test: &TestContext, spec: &Value) -> Result<Self> {
        bucket::secret(&test.cluster, &test.namespace).await?;
        let selector =
            json!({label::CLUSTER: STORE, label::APP_COMPONENT: label::COMPONENT_MEMBER});
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "site"},
            "spec": {"selector": selector, "ports": [{"port": CLIENT_PORT}]},
        });
        test.apply(&service.to_string()).await?;
        let ip = ["get", "service/site", "--output=jsonpath={.spec.clusterIP}"];
        Ok(Self {
            test: test.clone(),
            store: test.store(STORE).await?,
            spec: spec.clone(),
            address: format!("{}:{CLIENT_PORT}", test.kubectl(&ip).await?.trim()),
        })
    }

    async fn await_reason(&self, kind: ConditionType, reason: Reason) -> Result<TaskStoreCluster> {
        let what = format!("{} is {reason}", self.test.namespace);
        let is_met = |cluster: &TaskStoreCluster| has_reason(cluster, kind, reason);
        self.store.until(&what, READY_TIMEOUT, is_met).await
    }

    async fn await_sealed(&self) -> Result<()> {
        let sealed = self.await_reason(ConditionType::Ready, Reason::Sealed);
        sealed.await.map(drop)
    }

    /// Makes this site a standby, and waits until it could take over.
    async fn follow(&self, primary: &Site) -> Result<()> {
        primary.store.ready(3, READY_TIMEOUT).await?;
        let allowed = primary.await_reason(ConditionType::TakeoverReady, Reason::TakeoverAllowed);
        let identity = allowed.await?.status.and_then(|status| status.identity);
        let follow = json!({
            "destination": self.spec["backup"]["destination"],
            "clusterId": identity.context("no identity")?.cluster_id,
        });
        let spec =
            json!({"source": {"follow": follow}, "cluster": {"name": STORE, "spec": self.spec}});
        apply(&self.test, "TaskStoreRestore", STORE, spec).await?;
        wait(&self.test, &self.store, "--for=condition=TakeoverReady").await?;
        self.store.copy_token(&primary.store).await
    }

    async fn promote(&self, how: &str) -> Result<Restored> {
        promote(&self.test, &self.store, how).await?;
        wait(
            &self.test,
            &self.store,
            "--for=jsonpath={.status.phase}=Completed",
        )
        .await?;
        let status = self.store.get().await?.status;
        status
            .and_then(|status| status.restored)
            .context("nothing was restored")
    }

    async fn delete(&self) -> Result<()> {
        let both = "taskstorerestore,taskstorecluster";
        let delete = [
            "delete",
            both,
            STORE,
            "--ignore-not-found",
            "--cascade=foreground",
            KUBECTL_TIMEOUT,
        ];
        self.test.kubectl(&delete).await.map(drop)
    }
}
