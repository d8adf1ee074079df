//! The cluster test that runs inside the virtual machine, and where it finds its files.

use crate::build::kubernetes::Kubernetes;
use crate::cluster::local::layout::STATE;
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::cluster::{Cluster, install, local, metrics};
use crate::host;
use crate::process::{program, succeeded};
use crate::progress::step;
use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use std::fs;
use std::path::Path;

/// It is in the guest's `PATH`.
pub const BIN: &str = "/opt/bin";
pub const PAUSE_IMAGE: &str = "/opt/pause.tar";
pub const NODE_IMAGE: &str = "/opt/node.tar";
pub const OPERATOR_IMAGE: &str = "/opt/operator.tar";
pub const MANIFEST: &str = "/opt/install.yaml";

const LIMIT_BYTES: u32 = 512 << 20;

pub async fn main() -> Result<()> {
    ensure!(super::is_native(), "this machine does not use cgroup v2");
    let outcome = test().await;
    if outcome.is_err() {
        // The logs are deleted with the virtual machine.
        let logs = format!("tail -n 15 {STATE}/nodes/*/logs/*.log | cut -c -400");
        succeeded(&mut program("sh", ["-c", &logs])).await?;
    }
    outcome
}

async fn test() -> Result<()> {
    host::prepare().await?;
    let kubernetes = Kubernetes {
        components: BIN.into(),
        coredns: Path::new(BIN).join("coredns"),
    };
    let cluster = Cluster::local(local::up_with(&kubernetes, Path::new(PAUSE_IMAGE)).await?);
    for image in [NODE_IMAGE, OPERATOR_IMAGE] {
        step(&format!("Load {image}"), cluster.load(Path::new(image))).await?;
    }
    let manifest = fs::read_to_string(MANIFEST)?;
    step("Install the operator", install::apply(&cluster, &manifest)).await?;
    let store = step("Create a store and wait for Ready", create(&cluster)).await?;
    step("Check the members' memory limits", check_limits(&store)).await?;
    step("Kill a pod and its node", kill(&store)).await?;
    step("Delete the cluster", local::down(local::Buckets::Delete)).await
}

async fn create(cluster: &Cluster) -> Result<Store> {
    let yaml = format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata: {{ name: store, namespace: default }}
spec:
  replicas: 3
  storage: {{ size: 1Gi, logBudget: 256Mi }}
  resources: {{ limits: {{ memory: '{LIMIT_BYTES}' }} }}
"
    );
    cluster.kubectl_feed(&["apply", "-f", "-"], &yaml).await?;
    let store = Store::open(cluster, "default", "store").await?;
    store.healed(3, READY_TIMEOUT).await?;
    Ok(store)
}

/// A member must find its limit from inside its container's cgroup namespace.
async fn check_limits(store: &Store) -> Result<()> {
    for pod in store.pods().await?.iter().map(ResourceExt::name_any) {
        let metrics = metrics::of_member(store, &pod).await?;
        let limit = metrics.get("taskstore_memory_limit_bytes");
        let expected = f64::from(LIMIT_BYTES);
        ensure!(limit == Some(&expected), "{pod} has the limit {limit:?}");
    }
    Ok(())
}

/// Both faults find their processes by cgroup.
async fn kill(store: &Store) -> Result<()> {
    let pod = store.pods_api().get(&store.leader().await?).await?;
    local::kill_pod(&pod.uid().context("a pod has a UID")?).await?;
    let node = pod.spec.and_then(|spec| spec.node_name);
    local::kill(local::node(&node.context("the pod has no node")?)?).await
}
