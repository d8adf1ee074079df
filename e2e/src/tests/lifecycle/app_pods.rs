//! `spec.members`: an app in sidecar mode runs in any number of pods, and its store does not notice.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::load::Load;
use crate::tests::support::mailer::{self, Backlog, member_containers};
use crate::tests::support::poll::poll;
use anyhow::{Result, ensure};
use crds::{ConditionType, Reason, names};
use serde_json::{Value, json};

const DEPLOYMENT: &str = "deployment/mailer-app";

pub(super) async fn created(
    test: &TestContext,
    change: impl FnOnce(&mut Value),
) -> Result<(Store, Value)> {
    let plain = mailer::cluster(&images::product().await?.node.reference);
    let mut cluster = plain.clone();
    change(&mut cluster["spec"]);
    test.apply_all(&[cluster]).await?;
    Ok((
        test.store(mailer::NAME).await?,
        plain["spec"]["template"].clone(),
    ))
}

async fn scale(test: &TestContext, replicas: i32) -> Result<()> {
    let flag = format!("--replicas={replicas}");
    test.kubectl(&["scale", "taskstorecluster", mailer::NAME, &flag])
        .await
        .map(drop)
}

pub(super) async fn await_reason(store: &Store, kind: ConditionType, reason: Reason) -> Result<()> {
    let is_reported = |cluster: &_| has_reason(cluster, kind, reason);
    store
        .until(reason.as_str(), READY_TIMEOUT, is_reported)
        .await
        .map(drop)
}

async fn await_app_pods_gone(test: &TestContext) -> Result<()> {
    let selector = "--selector=app.kubernetes.io/component=app";
    test.kubectl(&["wait", "--for=delete", "pod", selector, KUBECTL_TIMEOUT])
        .await
        .map(drop)
}

/// Scales under load, rolls out a bad image, enables access rules and hibernates.
pub async fn scaled(test: TestContext) -> Result<()> {
    let (store, template) = created(&test, |_| {}).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    let (load, mut backlog) = (
        Load::start(&store, "load").await?,
        Backlog::open(&store).await?,
    );
    let members = member_containers(&store).await?;
    for (replicas, pods) in [(0, 3), (1, 3), (2, 3), (10, 10), (4, 4)] {
        let start = std::time::Instant::now();
        scale(&test, replicas).await?;
        store.ready(pods, READY_TIMEOUT).await?;
        backlog.await_working(pods.try_into()?).await?;
        test.measure_since(&format!("app_pods_scale_to_{replicas}_seconds"), start);
    }

    let mut bad = template.clone();
    bad["spec"]["containers"][0]["image"] = json!("taskstore.local/mailer:mistyped");
    store.patch(&json!({"template": bad}).to_string()).await?;
    await_reason(&store, ConditionType::Degraded, Reason::AppNotReady).await?;
    scale(&test, 6).await?;
    // All but the first member's app.
    backlog.await_working(5).await?;
    store
        .patch(&json!({"template": template}).to_string())
        .await?;
    store.rolled_out(6, READY_TIMEOUT).await?;
    let revision = &test.get(DEPLOYMENT).await?["metadata"]["annotations"]["deployment.kubernetes.io/revision"];
    ensure!(revision == "1", "the bad image reached the app pods");
    let now = member_containers(&store).await?;
    ensure!(
        now == members && now.len() == 3,
        "members went from {members:?} to {now:?}"
    );
    backlog.finish().await?;
    load.finish().await?;

    store.patch(r#"{"hibernated": true}"#).await?;
    await_app_pods_gone(&test).await?;
    await_reason(&store, ConditionType::Progressing, Reason::Hibernated).await?;
    store.patch(r#"{"hibernated": false}"#).await?;
    store.rolled_out(6, READY_TIMEOUT).await?;
    backlog.await_working(6).await
}

/// The first access rule of an open store must not lock out the app pods.
pub async fn authorized(test: TestContext) -> Result<()> {
    let (mut store, _) = created(&test, |spec| {
        spec["replicas"] = json!(5);
        spec["defaultAccess"] = json!("Open");
    })
    .await?;
    store.rolled_out(5, READY_TIMEOUT).await?;
    let account = names::service_account(mailer::NAME);
    let rule = json!({"to": [{"serviceAccount": account}], "may": ["Create", "Work", "Read"]});
    store
        .patch(&json!({"defaultAccess": null, "access": {"rules": [rule]}}).to_string())
        .await?;
    await_reason(&store, ConditionType::AccessReady, Reason::RulesCount).await?;
    let deployment = test.get(DEPLOYMENT).await?;
    let status = &deployment["status"];
    ensure!(
        deployment["spec"]
            .to_string()
            .contains("serviceAccountToken")
            && status["observedGeneration"] == deployment["metadata"]["generation"]
            && status["updatedReplicas"] == status["replicas"],
        "the rules apply before all app pods have a token: {deployment}"
    );
    let audience = format!(
        "--audience=https://{}",
        names::client_host(mailer::NAME, &test.namespace)
    );
    let token = tempfile::NamedTempFile::new()?;
    std::fs::write(
        &token,
        test.kubectl(&["create", "token", &account, &audience])
            .await?,
    )?;
    store.token_file = Some(token.path().into());
    let mut backlog = Backlog::open(&store).await?;
    backlog.await_working(5).await?;
    backlog.finish().await.map(drop)
}

/// An overloaded app fails its readiness probe in every pod. Its app pods and other clients must still be served.
pub async fn all_unready(test: TestContext) -> Result<()> {
    let (store, template) = created(&test, |spec| {
        spec["replicas"] = json!(5);
        spec["template"]["spec"]["containers"][0]["readinessProbe"] =
            json!({"tcpSocket": {"port": 9}});
    })
    .await?;
    let is_published = async |wanted: Value| {
        poll("publishNotReadyAddresses", READY_TIMEOUT, || async {
            let service = test.get(&format!("service/{}", mailer::NAME)).await?;
            ensure!(service["spec"]["publishNotReadyAddresses"] == wanted);
            Ok(())
        })
        .await
    };
    is_published(json!(true)).await?;
    await_reason(&store, ConditionType::Ready, Reason::AppNotReady).await?;
    let mut backlog = Backlog::open(&store).await?;
    backlog.await_working(5).await?;
    let load = Load::start(&store, "load").await?;
    store.kill(&store.leader().await?).await?;
    load.await_creates(100).await?;

    store
        .patch(&json!({"template": template}).to_string())
        .await?;
    store.rolled_out(5, READY_TIMEOUT).await?;
    is_published(Value::Null).await?;
    backlog.finish().await?;
    load.finish().await.map(drop)
}
