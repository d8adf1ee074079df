//! A new cluster's PVC binds to another store's volume. The volume is retired untouched, and the cluster bootstraps on
//! a different one.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT};
use crate::tests::TestContext;
use crate::tests::recovery::from_claims::{RETAIN, reclaim, reserve};
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::conditions::get;
use crds::{ConditionType, MemberId, names};
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{Api, ListParams};

pub async fn volume(test: TestContext) -> Result<()> {
    let before = test.ready_store("before", 1).await?;
    let claims = before.claims().list(&ListParams::default()).await?.items;
    let claim = claims.into_iter().next().context("it has a volume")?;
    let volumes: Api<PersistentVolume> = Api::all(before.kube.clone());
    let name = claim.spec.and_then(|spec| spec.volume_name);
    let left = volumes.get(&name.context("it is bound")?).await?;
    reclaim(&volumes, &left, RETAIN).await?;
    let delete = ["delete", "taskstorecluster", &before.name, KUBECTL_TIMEOUT];
    test.kubectl(&delete).await?;
    let delete = ["delete", "persistentvolumeclaims", "--all", KUBECTL_TIMEOUT];
    test.kubectl(&delete).await?;

    let claim = names::volume_claim("store", MemberId::new(1, 2));
    reserve(&test, &volumes, &left, &claim).await?;
    let store = test.store("store").await?;
    test.apply(&small(&store.name, 3)).await?;
    let settled = store.healed(3, READY_TIMEOUT).await?;
    let got = store.claims().get(&claim).await?;
    ensure!(
        got.spec.and_then(|spec| spec.volume_name) == left.metadata.name,
        "{claim} has not got the volume that was left"
    );
    ensure!(store.is_retired(&claim).await?, "{claim} is in use");
    let conditions = settled.status.context("it has a status")?.conditions;
    let reported = get(&conditions, ConditionType::Progressing).context("it says so")?;
    ensure!(reported.message.contains(&claim), "{}", reported.message);
    Load::check_serves(&store, "load", 100).await?;
    // The volume goes with the namespace of this test.
    let policy = left.spec.as_ref();
    let policy = policy.and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref());
    reclaim(&volumes, &left, policy.unwrap_or(RETAIN)).await
}
