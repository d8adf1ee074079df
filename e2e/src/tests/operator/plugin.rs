//! `kubectl taskstore` on a running cluster: status, switchover under load, plan, report, and errors that name a
//! missing permission.

use crate::build::cargo::{self, PLUGIN};
use crate::cluster::install::{DEPLOYMENT, NAMESPACE};
use crate::cluster::local;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::process::{output, program, search_path};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use std::future::Future;
use std::path::PathBuf;

pub async fn commands(test: TestContext) -> Result<()> {
    let plugin = Plugin::of(&test).await?;
    let (store, load) = loaded(&test, 3).await?;
    let name = store.name.as_str();

    let leader = store.leader().await?;
    let shown = plugin.run(&["status", name]).await?;
    let of_leader = shown.lines().find(|line| line.contains(&leader));
    ensure!(
        of_leader.is_some_and(|line| line.contains("Voter, leader"))
            && shown.contains("3 of 3 voters Ready")
            && shown.contains(", commit index ")
            && shown.contains("No operation in progress"),
        "status says:\n{shown}"
    );
    check_zones(&store, &shown).await?;
    let idle = plugin.run(&["plan", name]).await?;
    ensure!(
        idle.contains("Nothing to do"),
        "at rest the plan is:\n{idle}"
    );

    let to = follower(&store, &leader).await?;
    load.take_gap_ms();
    plugin.switchover_to(&store, &to).await?;
    load.await_creates(50).await?;
    test.measure("switchover_write_gap_ms", load.take_gap_ms());

    // For a paused cluster the plan only names the pause. For the same cluster without the pause it shows what
    // the operator then does.
    store.patch(r#"{"paused": true, "replicas": 5}"#).await?;
    let paused = plugin.run(&["plan", name]).await?;
    ensure!(
        paused.contains("PausedBySpec"),
        "while the cluster is paused, the plan is:\n{paused}"
    );
    let next = without_operator(&test, async {
        store.patch(r#"{"paused": false}"#).await?;
        plugin.run(&["plan", name]).await
    });
    let next = next.await?;
    ensure!(
        next.contains("operation: ScaleOut, step Reserve") && next.contains("reserve 2 members"),
        "for a scale to 5 the plan is:\n{next}"
    );
    store.healed(5, READY_TIMEOUT).await?;

    check_report(&test, &plugin, &store).await?;

    let viewer = viewer(&test).await?;
    let file = viewer.path().to_string_lossy();
    let seen = plugin.run(&["status", name, "--kubeconfig", &file]).await?;
    ensure!(
        seen.contains("5 of 5 voters Ready") && seen.contains("lag is unknown: get Secret"),
        "for a user with the role view, status says:\n{seen}"
    );
    let refused = plugin
        .run(&["switchover", name, "--kubeconfig", &file])
        .await;
    let refused = refused
        .err()
        .context("a user with the role view could switch over")?;
    ensure!(
        format!("{refused:#}").contains("get Secret"),
        "a user with the role view gets {refused:#}"
    );
    load.finish().await.map(drop)
}

/// A report has the objects and logs, and no key or environment variable value.
async fn check_report(test: &TestContext, plugin: &Plugin, store: &Store) -> Result<()> {
    const PASSWORD: &str = "correct-horse";
    // The pause keeps the new variable from restarting the members.
    let change =
        serde_json::json!({"paused": true, "env": [{"name": "PASSWORD", "value": PASSWORD}]});
    store.patch(&change.to_string()).await?;
    let note = format!("note={PASSWORD}");
    test.kubectl(&["annotate", "service", &store.name, &note])
        .await?;
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("report.tar.gz");
    let file = file.to_string_lossy();
    let report = [
        "report",
        &store.name,
        "--output",
        &file,
        "--operator-namespace",
        NAMESPACE,
    ];
    plugin.run(&report).await?;
    let paths = output(&mut program("tar", ["-tzf", &file])).await?;
    let log = format!("/logs/{}.log", store.leader().await?);
    for path in [
        "/pods.yaml",
        "/events.yaml",
        "/logs/taskstore-operator-",
        &log,
    ] {
        ensure!(paths.contains(path), "the report lacks {path}:\n{paths}");
    }
    let text = output(&mut program("tar", ["-xzOf", &file])).await?;
    for part in ["name: PASSWORD", "reconciling object", ", commit index "] {
        ensure!(text.contains(part), "the report lacks {part}");
    }
    for secret in [PASSWORD, "PRIVATE KEY", "kind: Secret"] {
        ensure!(!text.contains(secret), "the report contains {secret}");
    }
    store.patch(r#"{"paused": false, "env": null}"#).await?;
    store.healed(5, READY_TIMEOUT).await.map(drop)
}

/// The built plugin, and the test whose kubectl finds it.
pub struct Plugin {
    dir: PathBuf,
    test: TestContext,
}

impl Plugin {
    pub async fn of(test: &TestContext) -> Result<Self> {
        Ok(Self {
            dir: cargo::compile(&[PLUGIN]).await?,
            test: test.clone(),
        })
    }

    /// Returns the hash of everything that a store holds.
    pub async fn state(&self, store: &Store) -> Result<String> {
        let shown = self.run(&["status", &store.name]).await?;
        let found = shown
            .lines()
            .find_map(|line| line.split_once(", state hash "));
        let (_, hash) = found.with_context(|| format!("status shows no state:\n{shown}"))?;
        Ok(hash.to_owned())
    }

    /// Makes this member the leader. Returns once the store's status says so.
    pub async fn switchover_to(&self, store: &Store, to: &str) -> Result<()> {
        let switchover = ["switchover", &store.name, "--to", to];
        let handed = self.run(&switchover).await?;
        let leads = |cluster: &TaskStoreCluster| {
            let status = cluster.status.as_ref();
            status.and_then(|status| status.leader.as_deref()) == Some(to)
        };
        store.until(&handed, READY_TIMEOUT, leads).await.map(drop)
    }

    /// Asks the operator to restart all members.
    pub async fn restart(&self, store: &Store) -> Result<()> {
        self.run(&["restart", &store.name]).await.map(drop)
    }

    /// Returns what `kubectl taskstore` prints in the test's namespace.
    pub async fn run(&self, arguments: &[&str]) -> Result<String> {
        let in_namespace = ["--namespace", self.test.namespace.as_str()];
        let all = [&["taskstore"], arguments, &in_namespace].concat();
        let known = search_path();
        let dirs = std::env::split_paths(&known);
        let path = std::env::join_paths(std::iter::once(self.dir.clone()).chain(dirs))?;
        output(self.test.cluster.kubectl_command(&all).env("PATH", path)).await
    }
}

/// Does some work while no operator runs, and brings the operator back in any case.
pub async fn without_operator<T>(
    test: &TestContext,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let deployment = format!("deployment/{DEPLOYMENT}");
    let scale = async |replicas: &str| {
        let replicas = format!("--replicas={replicas}");
        let scale = ["--namespace", NAMESPACE, "scale", &deployment, &replicas];
        test.cluster.kubectl(&scale).await
    };
    let replicas = ["get", &deployment, "-o", "jsonpath={.spec.replicas}"];
    let replicas = [&["--namespace", NAMESPACE], &replicas[..]].concat();
    let replicas = test.cluster.kubectl(&replicas).await?;
    scale("0").await?;
    let done = async {
        let gone = "--selector=app.kubernetes.io/name=taskstore-operator";
        let wait = ["wait", "--for=delete", "pod", gone, KUBECTL_TIMEOUT];
        let wait = [&["--namespace", NAMESPACE], &wait[..]].concat();
        test.cluster.kubectl(&wait).await?;
        work.await
    };
    let done = done.await;
    scale(replicas.trim()).await?;
    done
}

/// Returns the pod of a voter that does not lead.
pub async fn follower(store: &Store, leader: &str) -> Result<String> {
    let status = store.get().await?.status.unwrap_or_default();
    let mut pods = status.members.into_iter().map(|member| member.pod);
    pods.find(|pod| pod != leader).context("only one member")
}

/// Returns the kubeconfig of a user who has the role `view` in the test's namespace.
async fn viewer(test: &TestContext) -> Result<tempfile::NamedTempFile> {
    test.kubectl(&["create", "serviceaccount", "viewer"])
        .await?;
    let account = format!("--serviceaccount={}:viewer", test.namespace);
    let bind = [
        "create",
        "rolebinding",
        "viewer",
        "--clusterrole=view",
        &account,
    ];
    test.kubectl(&bind).await?;
    let token = test.kubectl(&["create", "token", "viewer"]).await?;
    let file = tempfile::NamedTempFile::new()?;
    let mut config = kube::config::Kubeconfig::read_from(&test.cluster.kubeconfig)?;
    let user = config
        .auth_infos
        .first_mut()
        .context("a kubeconfig has a user")?;
    user.auth_info = Some(kube::config::AuthInfo {
        token: Some(token.trim().to_owned().into()),
        ..kube::config::AuthInfo::default()
    });
    std::fs::write(file.path(), serde_json::to_string(&config)?)?;
    Ok(file)
}

/// Checks that each member's row has the zone of its node.
async fn check_zones(store: &Store, shown: &str) -> Result<()> {
    for member in store.get().await?.status.context("no status")?.members {
        let node = local::node(&member.node.context("a member has no node")?)?;
        let row = shown.lines().find(|line| line.contains(&member.pod));
        let cells = row.unwrap_or_default().split_whitespace();
        let zone = cells.skip_while(|cell| *cell != node.name).nth(1);
        ensure!(
            zone == node.zone.or(Some("-")),
            "{} has the wrong zone:\n{shown}",
            member.pod
        );
    }
    Ok(())
}
