//! Kills the active operator at several points of a bootstrap. The next operator must finish it.

use crate::cluster::store::{self, KUBECTL_TIMEOUT, READY_TIMEOUT};
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Result, ensure};
use crds::TaskStoreCluster;
use crds::status::{Identity, OperationKind, Step};
use std::time::Instant;

/// A moment of the bootstrap, recognized by the object's status.
type Moment = (&'static str, fn(&TaskStoreCluster) -> bool);

const MOMENTS: [Moment; 4] = [
    ("applied", |_| true),
    ("named", |cluster| identity(cluster).is_some()),
    ("formatted", |cluster| at(cluster, Step::Initialize)),
    ("initialized", |cluster| {
        identity(cluster).is_some_and(|identity| identity.initialized)
    }),
];

pub async fn operator_killed(test: TestContext) -> Result<()> {
    for (name, moment) in MOMENTS {
        let store = test.store(name).await?;
        let start = Instant::now();
        test.apply(&small(name, 3)).await?;
        store.until(name, READY_TIMEOUT, moment).await?;
        store::kill_operator(&test.cluster, &store.kube).await?;
        let before = identity(&store.get().await?).cloned();
        let ready = store.ready(3, READY_TIMEOUT).await?;
        test.measure(
            &format!("operator_killed_when_{name}_ready_seconds"),
            start.elapsed().as_secs_f64(),
        );
        let after = identity(&ready);
        ensure!(
            before.is_none() || before.as_ref().map(founding) == after.map(founding),
            "{name}: the identity changed from {before:?} to {after:?}"
        );
        Load::check_serves(&store, "load", 100).await?;
        test.kubectl(&["delete", "taskstorecluster", name, KUBECTL_TIMEOUT])
            .await?;
    }
    Ok(())
}

fn identity(cluster: &TaskStoreCluster) -> Option<&Identity> {
    cluster.status.as_ref()?.identity.as_ref()
}

fn founding(identity: &Identity) -> (&str, u16, &[crds::MemberId]) {
    (
        &identity.cluster_id,
        identity.incarnation,
        &identity.founders,
    )
}

/// Whether the bootstrap is at this step or past it. The status may never show a step that was quick.
fn at(cluster: &TaskStoreCluster, step: Step) -> bool {
    let status = cluster.status.as_ref();
    let operation = status.and_then(|status| status.operation.as_ref());
    operation.is_some_and(|operation| {
        let job = operation.job.fields();
        job.kind == OperationKind::Bootstrap && job.step == step
    }) || identity(cluster).is_some_and(|identity| identity.initialized)
}
