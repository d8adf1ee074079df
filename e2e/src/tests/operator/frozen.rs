//! The active operator is frozen, as during a VM migration, and another takes over. When the first resumes with stale
//! state, it must change nothing.

use crate::cluster::audit::{Audit, Request};
use crate::cluster::install;
use crate::cluster::local::Frozen;
use crate::cluster::store::{READY_TIMEOUT, active_operator, restarts};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub async fn operator(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let first = active_operator(&store.kube, None).await?;
    let pods: Api<Pod> = Api::namespaced(store.kube.clone(), install::NAMESPACE);
    let pod = pods.get(first.pod()).await?;
    let restarts = restarts(&pod);
    let uid = pod.metadata.uid.context("a pod has a UID")?;
    // Freeze the operator just as it starts on this change.
    store.patch(r#"{"replicas": 5}"#).await?;
    let frozen = Frozen::pod(&uid)?;
    active_operator(&store.kube, Some(&first)).await?;
    store.healed(5, READY_TIMEOUT).await?;
    store.patch(r#"{"replicas": 3}"#).await?;
    let before = store.healed(3, READY_TIMEOUT).await?;
    let audit = Audit::from_now()?;
    drop(frozen);

    let of_it = |audited: Vec<Request>| -> Vec<Request> {
        let its = audited.into_iter();
        its.filter(|request| request.pod() == Some(first.pod()))
            .collect()
    };
    let start = Instant::now();
    while of_it(audit.of_namespace(install::NAMESPACE)?).is_empty() {
        ensure!(
            start.elapsed() < READY_TIMEOUT,
            "the frozen operator never resumed"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    load.await_creates(200).await?;
    let mut changes = of_it(audit.of_namespace(install::NAMESPACE)?);
    // The operator may still write Events about what it did before.
    changes.retain(|request| request.has_changed_something() && request.resource() != "events");
    let changes: Vec<String> = changes.iter().map(Request::to_string).collect();
    ensure!(
        changes.is_empty(),
        "the frozen operator wrote:\n{}",
        changes.join("\n")
    );
    // The audit log lacks the requests to members. The rest of the status changes while removed members are cleaned up.
    let [before, after] = [before, store.get().await?].map(|it| it.status?.membership);
    ensure!(
        after == before,
        "the membership has changed from {before:?} to {after:?}"
    );
    ensure!(
        self::restarts(&pods.get(first.pod()).await?) == restarts,
        "the frozen operator was restarted instead of resuming"
    );
    load.finish().await.map(drop)
}
