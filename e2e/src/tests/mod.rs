//! End-to-end tests on a real Kubernetes cluster. Each is an async function, listed in `registry`.
//!
//! A test gets its own namespace, which enforces the `restricted` Pod Security Standard, on a cluster that it may share
//! with other tests. The runner summarizes their measurements, and prints diagnostics after a failure.

mod backup;
mod demo;
mod docs;
mod ecosystem;
mod failover;
mod harness;
mod lifecycle;
mod measurements;
mod monitoring;
mod namespaces;
mod operator;
mod recovery;
mod registry;
mod release;
mod runner;
mod sample;
mod security;
mod support;

use crate::cluster::local::{self, Startup};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::cluster::{Cluster, Kind};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use ecosystem::app_pods::demo as app_pods_demo;
pub use measurements::Measurements;
pub use registry::all;
pub use runner::{Report, Selection, main, run};

/// What a test needs. Tests run in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Needs {
    /// Any cluster, shared with other tests.
    AnyCluster,
    /// The local cluster, shared with other tests: for its images, processes, disks or S3 server.
    LocalCluster,
    /// Any cluster, exclusively: the test drains nodes or loads the whole cluster.
    AnyNodes,
    /// The local cluster, exclusively: the test kills nodes or removes the operator.
    LocalNodes,
    /// The local cluster, exclusively, and more time than a sample has.
    Endurance,
    /// The local cluster, exclusively, after all earlier tests are cleaned up.
    QuietCluster,
    /// The test may destroy the local cluster. It runs last, and only if this run created the cluster or the test was
    /// selected by name.
    WholeMachine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The local cluster itself.
    Harness,
    /// The product. Both charts are installed first.
    Product,
    /// The product beside other projects. Such a test runs only if it is selected by name.
    Ecosystem,
}

#[derive(Clone, Copy)]
pub struct TestCase {
    pub name: &'static str,
    pub needs: Needs,
    pub subject: Subject,
    pub run: fn(TestContext) -> BoxFuture<'static, anyhow::Result<()>>,
}

impl TestCase {
    fn candidate(&self) -> sample::Candidate {
        sample::Candidate {
            name: self.name,
            is_exclusive: self.needs.is_exclusive(),
        }
    }
}

/// The context that a test runs in.
#[derive(Clone)]
pub struct TestContext {
    pub cluster: Cluster,
    /// The namespace that is created for this test and removed after it.
    pub namespace: String,
    pub measurements: Arc<Measurements>,
    /// How long to observe an idle cluster.
    pub idle_time: Duration,
}

impl TestContext {
    pub fn measure(&self, name: &str, value: f64) {
        self.measurements.add(name, value);
    }

    /// Records the seconds since `start`.
    pub fn measure_since(&self, name: &str, start: Instant) {
        self.measure(name, start.elapsed().as_secs_f64());
    }

    pub async fn allow_privileged_pods(&self) -> anyhow::Result<()> {
        let label = "pod-security.kubernetes.io/enforce=privileged";
        self.kubectl(&["label", "--overwrite", "namespace", &self.namespace, label])
            .await
            .map(drop)
    }

    /// kubectl in the test's namespace.
    pub async fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut all = vec!["--namespace", &self.namespace];
        all.extend(arguments);
        self.cluster.kubectl(&all).await
    }

    /// Creates another namespace, which the test must delete.
    pub async fn sibling(&self, suffix: &str) -> anyhow::Result<TestContext> {
        let namespace = format!("{}-{suffix}", self.namespace);
        self.kubectl(&["create", "namespace", &namespace]).await?;
        Ok(TestContext {
            namespace,
            ..self.clone()
        })
    }

    pub async fn delete_namespace(&self) -> anyhow::Result<()> {
        let delete = [
            "delete",
            "namespace",
            &self.namespace,
            "--ignore-not-found",
            KUBECTL_TIMEOUT,
        ];
        self.kubectl(&delete).await.map(drop)
    }

    /// Returns an object such as `secret/app`.
    pub async fn get(&self, object: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(
            &self.kubectl(&["get", object, "-o=json"]).await?,
        )?)
    }

    /// Waits for the status of an object of any kind, which need not exist yet.
    pub async fn await_status(
        &self,
        object: &str,
        limit: Duration,
        is_met: impl Fn(&Value) -> bool,
    ) -> anyhow::Result<()> {
        support::poll::poll(object, limit, || async {
            let status = &self.get(object).await?["status"];
            anyhow::ensure!(is_met(status), "its status is {status}");
            Ok(())
        })
        .await
    }

    /// `kubectl wait` fails on a CRD that has no conditions yet.
    pub async fn await_crds(&self, crds: &str) -> anyhow::Result<()> {
        let wait = ["wait", "--for=condition=Established", crds];
        support::poll::poll(crds, READY_TIMEOUT, || async {
            self.kubectl(&wait).await.map(drop)
        })
        .await
    }

    pub async fn apply_all(&self, objects: &[Value]) -> anyhow::Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        self.apply(&list.to_string()).await.map(drop)
    }

    pub async fn store(&self, name: &str) -> anyhow::Result<Store> {
        Store::open(&self.cluster, &self.namespace, name).await
    }

    /// Creates a small cluster, and waits until it is Ready.
    pub async fn ready_store(&self, name: &str, replicas: u32) -> anyhow::Result<Store> {
        let store = self.store(name).await?;
        self.apply(&support::fixtures::small(name, replicas))
            .await?;
        store.ready(i32::try_from(replicas)?, READY_TIMEOUT).await?;
        Ok(store)
    }

    /// Powers a local node on, and waits until it is Ready.
    pub async fn start_node(&self, node: &local::Node) -> anyhow::Result<()> {
        local::start(node).await?;
        let name = format!("node/{}", node.name);
        let ready = ["wait", "--for=condition=Ready", &name, KUBECTL_TIMEOUT];
        self.cluster.kubectl(&ready).await.map(drop)
    }

    /// `kubectl apply` of YAML in the test's namespace.
    pub async fn apply(&self, yaml: &str) -> anyhow::Result<String> {
        self.cluster
            .kubectl_feed(&["--namespace", &self.namespace, "apply", "-f", "-"], yaml)
            .await
    }
}

/// Whether a test was selected by name, or as part of a full run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Selected {
    ByName,
    WithAll,
}

impl Needs {
    fn is_exclusive(self) -> bool {
        !matches!(self, Self::AnyCluster | Self::LocalCluster)
    }

    /// Whether tests with these needs may use the local S3 server.
    fn may_use_bucket(self) -> bool {
        !matches!(self, Self::AnyCluster | Self::AnyNodes)
    }

    fn is_quiet(self) -> bool {
        matches!(self, Self::QuietCluster | Self::WholeMachine)
    }

    fn met_by(self, kind: Kind, asked: Selected) -> bool {
        match (self, kind) {
            (Self::AnyCluster | Self::AnyNodes, _)
            | (
                Self::LocalCluster | Self::LocalNodes | Self::Endurance | Self::QuietCluster,
                Kind::Local(_),
            ) => true,
            (_, Kind::External) => false,
            (Self::WholeMachine, Kind::Local(found)) => {
                found == Startup::Created || asked == Selected::ByName
            }
        }
    }
}
