//! Argo CD and Flux install the operator, and run a store from Git.

use super::controllers::Controllers;
use super::manual::manifest;
use super::repository::Repository;
use super::{argo_cd, flux};
use crate::build::cargo::workspace;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::cluster::{bucket, install};
use crate::process::{output, program};
use crate::release::images;
use crate::release::manifest::CRDS_RELEASE;
use crate::tests::TestContext;
use crate::tests::backup::gitops::{Git, RECOVERY_TIMEOUT};
use crate::tests::backup::restore::await_shipped;
use crate::tests::support::load::Load;
use crate::tests::support::poll::poll;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use taskstore_api::{Records, v1};

const STORE: &str = "demo";
const APP: &str = "app";

#[derive(Clone, Copy, Debug)]
enum Tool {
    ArgoCd,
    Flux,
}

pub async fn argo_cd_runs_a_store(test: TestContext) -> Result<()> {
    Controllers::with(&test, async |it| run_store(&test, it, Tool::ArgoCd).await).await
}

pub async fn flux_runs_a_store(test: TestContext) -> Result<()> {
    Controllers::with(&test, async |it| run_store(&test, it, Tool::Flux).await).await
}

pub async fn argo_cd_installs(test: TestContext) -> Result<()> {
    without_operator(&test, Tool::ArgoCd).await
}

pub async fn flux_installs(test: TestContext) -> Result<()> {
    without_operator(&test, Tool::Flux).await
}

/// An Application or a Kustomization.
struct App {
    tool: Tool,
    home: TestContext,
}

impl App {
    fn object(&self) -> String {
        match self.tool {
            Tool::ArgoCd => format!("application/{APP}"),
            Tool::Flux => format!("kustomization/{APP}"),
        }
    }

    async fn status(&self) -> Result<Value> {
        Ok(self.home.get(&self.object()).await?["status"].take())
    }

    async fn await_healthy(&self, revision: &str, limit: Duration) -> Result<()> {
        let is_healthy = match self.tool {
            Tool::ArgoCd => argo_cd::is_healthy,
            Tool::Flux => flux::is_healthy,
        };
        self.home
            .await_status(&self.object(), limit, |it| is_healthy(it, revision))
            .await
    }

    async fn await_failure(&self, revision: &str) -> Result<()> {
        let has_failed = match self.tool {
            Tool::ArgoCd => argo_cd::has_failed,
            Tool::Flux => flux::has_failed,
        };
        self.home
            .await_status(&self.object(), READY_TIMEOUT, |it| has_failed(it, revision))
            .await
    }
}

async fn run_store(test: &TestContext, controllers: &mut Controllers, tool: Tool) -> Result<()> {
    let (bucket, repository) = (
        Git::new(test, 3).await?,
        Repository::new(controllers.dir()).await?,
    );
    let mut objects = objects(test, &bucket.spec, tool).await?;
    let plain = objects.clone();
    // A later wave makes the sync wait for the store, as an app that needs it would.
    objects[1]["metadata"]["annotations"] = json!({"argocd.argoproj.io/sync-wave": "1"});
    let first = repository.commit(&test.namespace, &objects).await?;
    let app = App {
        tool,
        home: controllers.home.clone(),
    };
    let declared = match tool {
        Tool::ArgoCd => {
            argo_cd::start(controllers).await?;
            argo_cd::application(test, &repository, APP)?
        }
        Tool::Flux => {
            flux::start(controllers, &repository).await?;
            let mut kustomization = manifest(test, "gitops.md", "kind: Kustomization")?;
            kustomization["metadata"] = json!({"name": APP});
            kustomization["spec"]["interval"] = json!("15s");
            kustomization
        }
    };
    app.home.apply_all(&[declared]).await?;
    app.await_healthy(&first, READY_TIMEOUT).await?;
    let store = test.store(STORE).await?;
    check_queues(&store).await?;

    let load = Load::start(&store, "load").await?;
    objects[0]["spec"]["image"] = json!("taskstore.local/taskstore:mistyped");
    app.await_failure(&repository.commit(&test.namespace, &objects).await?)
        .await?;
    load.await_creates(20).await?;
    let (reverted, start) = (repository.revert().await?, Instant::now());
    app.await_healthy(&reverted, READY_TIMEOUT).await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure_since(&format!("{tool:?}_revert_seconds"), start);
    let ledger = load.finish().await?;

    let last = repository.commit(&test.namespace, &plain).await?;
    app.await_healthy(&last, READY_TIMEOUT).await?;
    let lost = await_shipped(&store, &store.client().await?).await?;
    test.delete_namespace().await?;
    let is_recovered =
        |status: &Value| status["restored"]["parent"]["clusterId"] == lost.cluster_id;
    let cluster = format!("taskstorecluster/{STORE}");
    test.await_status(&cluster, RECOVERY_TIMEOUT, |_| true)
        .await?;
    test.await_status(&cluster, RECOVERY_TIMEOUT, is_recovered)
        .await?;
    let generation = store.ready(3, RECOVERY_TIMEOUT).await?.metadata.generation;
    app.await_healthy(&last, READY_TIMEOUT).await?;
    ledger.check(&store.client().await?).await?;

    let syncs = app.status().await?["operationState"]["startedAt"].take();
    grow(&store).await?;
    app.await_healthy(&last, READY_TIMEOUT).await?;
    let is_in_sync = app.status().await?["operationState"]["startedAt"] == syncs;
    ensure!(
        is_in_sync && store.get().await?.metadata.generation == generation,
        "autoscaling is drift"
    );

    app.home
        .kubectl(&["delete", &app.object(), KUBECTL_TIMEOUT])
        .await?;
    test.kubectl(&[
        "wait",
        "--for=delete",
        "taskstorenamespace/billing",
        KUBECTL_TIMEOUT,
    ])
    .await?;
    ensure!(store.get().await?.metadata.deletion_timestamp.is_none());
    for secret in [bucket::SECRET, bucket::KEYS] {
        test.get(&format!("secret/{secret}")).await?;
    }
    check_queues(&store).await?;
    ledger.check(&store.client().await?).await
}

/// Returns the manual's store first, then its queues, and what it needs.
async fn objects(test: &TestContext, small: &Value, tool: Tool) -> Result<Vec<Value>> {
    let mut store = manifest(test, "gitops.md", "whenRecreated: Restore")?;
    store["apiVersion"] = json!("taskstore.dev/v1alpha1");
    store["kind"] = json!("TaskStoreCluster");
    store["metadata"]["name"] = json!(STORE);
    let spec = &mut store["spec"];
    spec["image"] = json!(images::product().await?.node.reference);
    spec["storage"] = small["storage"].clone();
    spec["backup"]["destination"] = small["backup"]["destination"].clone();
    spec["resources"] =
        json!({"requests": {"cpu": "20m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}});
    spec["autoscaling"] = json!({"maxMemory": "1Gi"});
    let protected = store["metadata"]["annotations"].clone();
    let queues = manifest(test, "gitops.md", "kind: TaskStoreNamespace")?;
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": test.namespace, "annotations": protected}});
    let mut secrets = bucket::secrets(&test.namespace)?;
    for secret in &mut secrets {
        secret["metadata"]["annotations"] = protected.clone();
    }
    let namespace = matches!(tool, Tool::Flux).then_some(namespace);
    Ok([store, queues]
        .into_iter()
        .chain(secrets)
        .chain(namespace)
        .collect())
}

async fn check_queues(store: &Store) -> Result<()> {
    let (namespace, queue) = ("billing".into(), "invoices".into());
    let queue = store
        .client()
        .await?
        .get_queue(v1::GetQueueRequest { namespace, queue })
        .await?;
    ensure!(
        queue.settings.is_some_and(|it| it.max_concurrency == 10),
        "{queue:?}"
    );
    Ok(())
}

/// Fills the memory budget with records until it has grown.
async fn grow(store: &Store) -> Result<()> {
    let (records, value) = (
        Records::new(store.client().await?, "ballast"),
        "x".repeat(1_000_000),
    );
    for key in 0..84 {
        records.put(&key.to_string(), &value).await?;
    }
    let has_grown = |cluster: &crds::TaskStoreCluster| {
        json!(cluster.status)["capacity"]["memory"]["budget"] != "128Mi"
    };
    store
        .until("the memory has grown", READY_TIMEOUT, has_grown)
        .await?;
    store.rolled_out(3, READY_TIMEOUT).await.map(drop)
}

/// Lets the tool install both charts on a cluster that has neither, and puts the test installation back afterwards.
async fn without_operator(test: &TestContext, tool: Tool) -> Result<()> {
    let remove_crds = async || {
        let crds = format!(
            "--filename={}",
            workspace()
                .join("charts/taskstore-crds/templates")
                .display()
        );
        let names = crds::schema::definitions().map(|it| format!("{crds}/{}", it.file));
        let delete = [
            &["delete", "--ignore-not-found"][..],
            &names.each_ref().map(String::as_str),
        ];
        test.kubectl(&delete.concat()).await
    };
    let uninstall = [
        "uninstall",
        install::RELEASE,
        CRDS_RELEASE,
        "--namespace",
        install::NAMESPACE,
        "--wait",
    ];
    test.cluster.helm(&uninstall).await?;
    remove_crds().await?;
    let outcome = Controllers::with(test, async |it| install_charts(test, it, tool).await).await;
    remove_crds().await?;
    outcome.and(install::with_helm(&test.cluster).await.map(drop))
}

async fn install_charts(
    test: &TestContext,
    controllers: &mut Controllers,
    tool: Tool,
) -> Result<()> {
    let (home, repository) = (
        controllers.home.clone(),
        Repository::new(controllers.dir()).await?,
    );
    output(
        program("cp", ["-r", "charts"])
            .arg(&repository.dir)
            .current_dir(workspace()),
    )
    .await?;
    let revision = repository.commit("empty", &[]).await?;
    let product = images::product().await?;
    let image = |it: &images::Image| json!({"repository": it.repository(), "tag": it.tag()});
    let values =
        json!({"image": image(&product.operator), "member": {"image": image(&product.node)}});
    match tool {
        Tool::ArgoCd => argo_cd::start(controllers).await?,
        Tool::Flux => flux::start(controllers, &repository).await?,
    }
    let mut installed = Vec::new();
    for (name, values) in [(CRDS_RELEASE, json!({})), (install::RELEASE, values)] {
        let chart = format!("charts/{name}");
        match tool {
            Tool::ArgoCd => {
                let mut application = argo_cd::application(test, &repository, name)?;
                application["spec"]["source"] = json!({"repoURL": repository.url, "path": chart, "helm": {"valuesObject": values}});
                application["spec"]["destination"]["namespace"] = json!(install::NAMESPACE);
                home.apply_all(&[application]).await?;
                installed.push(format!("application/{name}"));
            }
            Tool::Flux => {
                home.apply_all(&[json!({
                    "apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "metadata": {"name": name},
                    "spec": {
                        "chart": {"spec": {"chart": chart, "sourceRef": {"kind": "GitRepository", "name": flux::SOURCE}}},
                        "releaseName": name, "targetNamespace": install::NAMESPACE, "interval": "1m", "values": values,
                    },
                })])
                .await?;
                installed.push(format!("helmrelease/{name}"));
            }
        }
        let is_healthy = |status: &Value| match tool {
            Tool::ArgoCd => argo_cd::is_healthy(status, &revision),
            Tool::Flux => flux::ready(status)["status"] == "True",
        };
        home.await_status(&installed[installed.len() - 1], READY_TIMEOUT, is_healthy)
            .await?;
    }
    let store = test.ready_store(STORE, 1).await?;

    for object in installed.iter().rev() {
        home.kubectl(&["delete", object, KUBECTL_TIMEOUT]).await?;
    }
    let deployment = [
        "get",
        "deployments",
        "--namespace",
        install::NAMESPACE,
        "-o=name",
    ];
    poll("the operator is gone", READY_TIMEOUT, || async {
        ensure!(test.cluster.kubectl(&deployment).await?.is_empty());
        Ok(())
    })
    .await?;
    ensure!(
        store.get().await?.metadata.deletion_timestamp.is_none(),
        "removing the charts deletes stores"
    );
    Load::check_serves(&store, "load", 10).await
}
