//! A team declares its queues and schedules in its own Kubernetes namespace, on a store with access rules.

use super::declared::{NAME, apply, await_reason};
use crate::cluster::install;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::backup::gitops::{Git, STORE, await_reason as await_cluster};
use crate::tests::backup::restore::await_shipped;
use crate::tests::recovery::quorum_loss::HELD_NAMESPACE;
use crate::tests::security::ca_rotation::containers;
use crate::tests::security::rbac::{TOKEN_DIR, audience, token_file};
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::conditions::is_true;
use crds::names::{self, CLIENT_PORT};
use crds::{ConditionType, Reason};
use serde_json::{Value, json};
use taskstore_api::{TaskStoreClient, v1};

pub async fn cluster_wide(test: TestContext) -> Result<()> {
    with_teams(&test, async |team, neighbour| {
        scenario(&test, team, neighbour).await
    })
    .await
}

pub async fn with_roles_only(test: TestContext) -> Result<()> {
    with_teams(&test, async |team, neighbour| {
        let watched = [&test, team, neighbour].map(|it| it.namespace.as_str());
        let values = format!("watchNamespaces={{{}}}", watched.join(","));
        install::with_values(&test.cluster, &values, scenario(&test, team, neighbour)).await
    })
    .await
}

async fn with_teams(
    test: &TestContext,
    body: impl AsyncFnOnce(&TestContext, &TestContext) -> Result<()>,
) -> Result<()> {
    let (team, neighbour) = (
        test.sibling("team").await?,
        test.sibling("neighbour").await?,
    );
    let outcome = body(&team, &neighbour).await;
    outcome.and(tokio::try_join!(team.delete_namespace(), neighbour.delete_namespace()).map(drop))
}

async fn scenario(test: &TestContext, team: &TestContext, neighbour: &TestContext) -> Result<()> {
    let mut git = Git::new(test, 3).await?;
    let callers = json!([{"serviceAccount": "default"}, {"serviceAccount": "default", "namespace": team.namespace}]);
    let may = ["Create", "Read", "Manage"];
    git.spec["access"] =
        json!({"rules": [{"to": callers, "may": may, "namespaces": [NAME, HELD_NAMESPACE]}]});
    let first = json!({
        "cluster": {"name": STORE, "namespace": test.namespace},
        "queues": {"invoices": {"maxConcurrency": 10, "retention": "2d"}},
        "schedules": {"nightly": {"cron": "@yearly", "queue": "invoices", "task": {"json": {"note": "1.10 🎉"}}}},
    });
    apply(team, &first, Reason::ClusterNotFound).await?;
    let mut store = git.sync().await?;
    store.healed(3, READY_TIMEOUT).await?;
    await_reason(team, Reason::NotGranted).await?;

    let before = containers(&store).await?;
    git.spec["grants"] = json!([{"namespace": NAME, "to": team.namespace}]);
    git.sync().await?;
    let status = await_reason(team, Reason::Applied).await?;
    let dir = tempfile::tempdir()?;
    store.token_file = Some(token_file(test, dir.path(), "default", &audience(&store)).await?);
    let billing = Billing(store.client().await?);
    ensure!(billing.rules("invoices").await? == (10, 172_800_000));
    let task = billing.schedule("nightly").await?.and_then(|it| it.task);
    ensure!(task.unwrap_or_default().payload == r#"{"note":"1.10 🎉"}"#);
    let logs = test.kubectl(&["logs", &store.leader().await?]).await?;
    let line = format!(
        r#"caller="TaskStoreNamespace {}/{NAME}" action="set_schedule" result="OK""#,
        team.namespace
    );
    ensure!(logs.contains(&line), "the audit log lacks {line}");
    start_app(team, &store, &status.ca_config_map.context("no CA")?).await?;
    create_from_app(team, "before").await?;

    changes(team, &billing, &first).await?;
    bad_item(team, &billing, &first).await?;
    let mut other = first.clone();
    other["queues"]["invoices"]["maxConcurrency"] = json!(99);
    for stranger in [neighbour, test] {
        let status = apply(stranger, &other, Reason::NotGranted).await?;
        ensure!(status.ca_config_map.is_none());
    }
    test.kubectl(&["delete", "taskstorenamespace", NAME])
        .await?;
    ensure!(billing.rules("invoices").await?.0 == 10);

    let grants = git.spec["grants"].take();
    git.spec["grants"] = json!([]);
    git.sync().await?;
    ensure!(await_reason(team, Reason::NotGranted).await?.revoked);
    ensure!(billing.is_paused("nightly").await? && !billing.is_paused("of-the-app").await?);
    git.spec["grants"] = grants;
    git.sync().await?;
    await_reason(team, Reason::Applied).await?;
    ensure!(!billing.is_paused("nightly").await?);
    ensure!(
        containers(&store).await? == before,
        "a grant restarted a member"
    );

    drift(&billing).await?;
    recovery(&git, team, &store, &first).await
}

/// A change and its revert touch only what the resource declares.
async fn changes(team: &TestContext, billing: &Billing, first: &Value) -> Result<()> {
    let of_the_app = v1::SetScheduleRequest {
        namespace: NAME.into(),
        name: "of-the-app".into(),
        queue: "other".into(),
        cron: "0 0 1 1 *".into(),
        ..Default::default()
    };
    billing.0.set_schedule(of_the_app).await?;
    billing.set_concurrency("other", 7).await?;
    let (namespace, queue) = (NAME.into(), "invoices".into());
    billing
        .0
        .pause_queue(v1::PauseQueueRequest { namespace, queue })
        .await?;

    let mut second = first.clone();
    second["queues"] = json!({"invoices": {"maxConcurrency": 20}, "mail": {"maxConcurrency": 3, "maxBytes": "200Mi", "paused": true}});
    second["schedules"]["hourly"] = json!({"every": "1h", "queue": "mail"});
    apply(team, &second, Reason::Applied).await?;
    ensure!(billing.rules("invoices").await? == (20, 0));
    ensure!(billing.queue("mail").await?.paused && billing.schedule("hourly").await?.is_some());

    apply(team, first, Reason::Applied).await?;
    ensure!(billing.rules("invoices").await? == (10, 172_800_000));
    let (invoices, mail) = (
        billing.queue("invoices").await?,
        billing.queue("mail").await?,
    );
    ensure!(invoices.paused, "the manual pause has ended");
    ensure!(invoices.stats.unwrap_or_default().available == 1);
    ensure!(!mail.paused && mail.settings.unwrap_or_default() == Default::default());
    ensure!(billing.schedule("hourly").await?.is_none());
    ensure!(
        billing.rules("other").await?.0 == 7 && billing.schedule("of-the-app").await?.is_some()
    );
    Ok(())
}

/// Items that only the store can judge are reported, and block the valid ones.
async fn bad_item(team: &TestContext, billing: &Billing, first: &Value) -> Result<()> {
    let mut bad = first.clone();
    bad["queues"]["invoices"]["ordered"] = json!(true);
    bad["queues"]["a-valid-one"] = json!({"maxConcurrency": 1});
    bad["schedules"]["nightly"]["timeZone"] = json!("Europe/Atlantis");
    let status = apply(team, &bad, Reason::ItemsRejected).await?;
    let errors = Vec::from_iter(
        status
            .errors
            .iter()
            .map(|it| format!("{} {}: {}", it.kind, it.name, it.message)),
    );
    ensure!(
        matches!(&errors[..], [schedule, queue]
            if queue.starts_with("queue invoices: ") && schedule.starts_with("schedule nightly: timeZone must be")),
        "{errors:?}"
    );
    ensure!(is_true(&status.conditions, ConditionType::Stalled));
    ensure!(billing.rules("a-valid-one").await?.0 == 0);
    ensure!(apply(team, first, Reason::Applied).await?.errors.is_empty());
    Ok(())
}

async fn drift(billing: &Billing) -> Result<()> {
    billing.set_concurrency("invoices", 1).await?;
    let (namespace, name) = (NAME.into(), "nightly".into());
    billing
        .0
        .delete_schedule(v1::DeleteScheduleRequest { namespace, name })
        .await?;
    poll("drift is corrected", READY_TIMEOUT, || async {
        ensure!(billing.rules("invoices").await?.0 == 10);
        billing
            .schedule("nightly")
            .await?
            .context("no schedule")
            .map(drop)
    })
    .await
}

/// The spec changes while the store is gone. The recovered store has a new CA, and the app's pod keeps running.
async fn recovery(git: &Git<'_>, team: &TestContext, lost: &Store, first: &Value) -> Result<()> {
    let old_ca = lost.ca_pem().await?;
    await_shipped(lost, &lost.client().await?).await?;
    git.delete_cluster("foreground").await?;
    let mut second = first.clone();
    second["queues"]["invoices"]["maxConcurrency"] = json!(30);
    second["schedules"] = json!({});
    apply(team, &second, Reason::ClusterNotFound).await?;
    let mut store = git.sync().await?;
    store.token_file.clone_from(&lost.token_file);
    await_reason(team, Reason::NotInitialized).await?;
    await_cluster(&store, ConditionType::Ready, Reason::Serving).await?;
    await_reason(team, Reason::Applied).await?;
    ensure!(store.ca_pem().await? != old_ca, "the CA is the same");
    create_from_app(team, "after").await?;
    let billing = Billing(store.client().await?);
    ensure!(
        billing
            .queue("invoices")
            .await?
            .stats
            .unwrap_or_default()
            .available
            == 2
    );
    ensure!(
        billing.rules("invoices").await?.0 == 30 && billing.schedule("nightly").await?.is_none()
    );
    deletion(team, &billing, first).await
}

/// A deleted resource leaves its queues as they are, and no schedule that still creates tasks.
async fn deletion(team: &TestContext, billing: &Billing, first: &Value) -> Result<()> {
    apply(team, first, Reason::Applied).await?;
    team.kubectl(&["delete", "taskstorenamespace", NAME, KUBECTL_TIMEOUT])
        .await?;
    ensure!(billing.is_paused("nightly").await? && !billing.is_paused("of-the-app").await?);
    ensure!(billing.rules("invoices").await?.0 == 10);
    Ok(())
}

/// Starts a pod with the CA and a token mounted. Its image has no shell, so a development server keeps it running.
async fn start_app(team: &TestContext, store: &Store, ca_config_map: &str) -> Result<()> {
    let host = names::client_host(&store.name, &store.namespace);
    let token = json!({"audience": audience(store), "path": "token"});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app"},
        "spec": {
            "restartPolicy": "Never",
            "containers": [{
                "name": "app", "image": images::product().await?.node.reference,
                "args": ["dev"], "workingDir": "/work",
                "env": [
                    {"name": "TASKSTORE_ENDPOINTS", "value": format!("{host}:{CLIENT_PORT}")},
                    {"name": "TASKSTORE_CA_FILE", "value": format!("{TOKEN_DIR}/ca.crt")},
                ],
                "volumeMounts": [{"name": "taskstore", "mountPath": TOKEN_DIR}, {"name": "work", "mountPath": "/work"}],
            }],
            "volumes": [
                {"name": "taskstore", "projected": {"sources": [{"serviceAccountToken": token}, {"configMap": {"name": ca_config_map}}]}},
                {"name": "work", "emptyDir": {}},
            ],
        },
    });
    team.apply(&pod.to_string()).await?;
    let wait = ["wait", "pod/app", "--for=condition=Ready", KUBECTL_TIMEOUT];
    team.kubectl(&wait).await.map(drop)
}

/// Retries, because the kubelet updates mounted files periodically.
async fn create_from_app(team: &TestContext, id: &str) -> Result<()> {
    let create = [
        "exec",
        "app",
        "--",
        "/taskstore",
        "task",
        "create",
        "invoices",
        "--namespace",
        NAME,
        "--id",
        id,
    ];
    poll("the app connects", READY_TIMEOUT, || async {
        team.kubectl(&create).await.map(drop)
    })
    .await
}

/// The team's store namespace.
struct Billing(TaskStoreClient);

impl Billing {
    async fn queue(&self, queue: &str) -> Result<v1::Queue> {
        let (namespace, queue) = (NAME.into(), queue.into());
        Ok(self
            .0
            .get_queue(v1::GetQueueRequest { namespace, queue })
            .await?)
    }

    /// Returns the concurrency limit, and the retention in milliseconds.
    async fn rules(&self, queue: &str) -> Result<(u32, u64)> {
        let rules = self.queue(queue).await?.settings.unwrap_or_default();
        Ok((rules.max_concurrency, rules.retention_ms))
    }

    async fn set_concurrency(&self, queue: &str, max: u32) -> Result<()> {
        let settings = v1::QueueSettings {
            max_concurrency: max,
            ..Default::default()
        };
        let request = v1::UpdateQueueRequest {
            namespace: NAME.into(),
            queue: queue.into(),
            settings: Some(settings),
            reset: Vec::new(),
        };
        self.0.update_queue(request).await?;
        Ok(())
    }

    async fn schedule(&self, name: &str) -> Result<Option<v1::Schedule>> {
        let (namespace, name) = (NAME.into(), name.into());
        match self
            .0
            .get_schedule(v1::GetScheduleRequest { namespace, name })
            .await
        {
            Err(error) if error.reason() == "SCHEDULE_NOT_FOUND" => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    async fn is_paused(&self, schedule: &str) -> Result<bool> {
        Ok(self
            .schedule(schedule)
            .await?
            .context("no schedule")?
            .paused)
    }
}
