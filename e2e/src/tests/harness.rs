//! Tests of the local cluster itself, on which all other tests depend.

use super::TestContext;
use crate::cluster::bucket;
use crate::cluster::local::{self, Buckets, layout};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use std::process::Stdio;
use std::time::{Duration, Instant};

/// Returns a pod with a volume. The sandbox binary is its only container.
fn pod(name: &str, node: &str, class: &str) -> String {
    let image = layout::PAUSE_IMAGE;
    format!(
        "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{ name: {name} }}
spec: {{ accessModes: [ReadWriteOnce], storageClassName: {class}, resources: {{ requests: {{ storage: 300Mi }} }} }}
---
apiVersion: v1
kind: Pod
metadata: {{ name: {name}, labels: {{ app: {name} }} }}
spec:
  nodeSelector: {{ kubernetes.io/hostname: {node} }}
  terminationGracePeriodSeconds: 1
  tolerations: [{{ operator: Exists }}]
  securityContext: {{ runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {{ type: RuntimeDefault }} }}
  containers:
  - name: main
    image: {image}
    securityContext: {{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {{ drop: [ALL] }} }}
    volumeMounts: [{{ name: data, mountPath: /data }}]
  volumes: [{{ name: data, persistentVolumeClaim: {{ claimName: {name} }} }}]
"
    )
}

async fn ready(test: &TestContext, name: &str) -> Result<()> {
    test.kubectl(&[
        "wait",
        "--for=condition=Ready",
        &format!("pod/{name}"),
        KUBECTL_TIMEOUT,
    ])
    .await
    .map(drop)
}

/// Checks that volumes of both classes are created and mounted. A sized volume also grows.
pub async fn volumes(test: TestContext) -> Result<()> {
    let start = Instant::now();
    test.apply(&pod("directory", "worker-1", "local")).await?;
    test.apply(&pod("sized", "worker-2", "local-sized")).await?;
    ready(&test, "directory").await?;
    ready(&test, "sized").await?;
    test.measure("two_pods_ready_seconds", start.elapsed().as_secs_f64());
    test.kubectl(&[
        "patch",
        "pvc/sized",
        "--patch",
        r#"{"spec":{"resources":{"requests":{"storage":"400Mi"}}}}"#,
    ])
    .await?;
    test.kubectl(&[
        "wait",
        "--for=jsonpath={.status.capacity.storage}=400Mi",
        "pvc/sized",
        KUBECTL_TIMEOUT,
    ])
    .await?;
    Ok(())
}

/// Cuts a node's power and starts the node again. Its pod must run again, on the same volume.
pub async fn node_restart(test: TestContext) -> Result<()> {
    let node = local::node("worker-2")?;
    test.apply(&pod("survivor", node.name, "local-sized-fixed"))
        .await?;
    ready(&test, "survivor").await?;
    let uid = test
        .kubectl(&["get", "pvc/survivor", "-o", "jsonpath={.spec.volumeName}"])
        .await?;
    local::kill(node).await?;
    test.cluster
        .kubectl(&[
            "wait",
            "--for=condition=Ready=Unknown",
            &format!("node/{}", node.name),
            KUBECTL_TIMEOUT,
        ])
        .await?;
    let start = Instant::now();
    test.start_node(node).await?;
    ready(&test, "survivor").await?;
    test.measure(
        "node_return_to_pod_ready_seconds",
        start.elapsed().as_secs_f64(),
    );
    let restarts = test
        .kubectl(&[
            "get",
            "pod/survivor",
            "-o",
            "jsonpath={.status.containerStatuses[0].restartCount}",
        ])
        .await?;
    ensure!(
        restarts.trim() != "0",
        "the pod was never restarted: its node did not go down"
    );
    let now = test
        .kubectl(&["get", "pvc/survivor", "-o", "jsonpath={.spec.volumeName}"])
        .await?;
    ensure!(uid == now, "the volume changed from {uid} to {now}");
    Ok(())
}

/// A partitioned node must become unreachable, and Ready again once the partition heals.
pub async fn partition(test: TestContext) -> Result<()> {
    let node = local::node("worker-3")?;
    let name = format!("node/{}", node.name);
    local::cut(&[node]).await?;
    test.cluster
        .kubectl(&[
            "wait",
            "--for=condition=Ready=Unknown",
            &name,
            KUBECTL_TIMEOUT,
        ])
        .await?;
    local::heal(node).await?;
    test.cluster
        .kubectl(&["wait", "--for=condition=Ready", &name, KUBECTL_TIMEOUT])
        .await?;
    Ok(())
}

/// Checks that a second `up` finds the cluster and changes nothing, and that the nodes offer no more than the
/// machine has.
pub async fn up_twice(test: TestContext) -> Result<()> {
    let uid = [
        "get",
        "namespace/kube-system",
        "-o",
        "jsonpath={.metadata.uid}",
    ];
    let before = test.cluster.kubectl(&uid).await?;
    ensure!(
        local::up().await? == local::Startup::Running,
        "the running cluster was not found"
    );
    ensure!(
        before == test.cluster.kubectl(&uid).await?,
        "this is another cluster than before"
    );
    let nodes: Api<Node> = Api::all(test.cluster.client().await?);
    let mut promised_milli = 0;
    for node in nodes.list(&ListParams::default()).await?.items {
        let status = node.status.context("a node has a status")?;
        let cpu = status.allocatable.unwrap_or_default().remove("cpu");
        promised_milli += milli(&cpu.context("a node promises CPU")?.0)?;
    }
    let has_milli = std::thread::available_parallelism()?.get() * 1000;
    ensure!(
        promised_milli > 0 && promised_milli <= has_milli,
        "the nodes promise {promised_milli} of {has_milli} thousandths of a CPU"
    );
    Ok(())
}

/// Reads an amount of CPU as the API server writes it, `500m` or `2`, in thousandths.
fn milli(cpu: &str) -> Result<usize> {
    Ok(match cpu.strip_suffix('m') {
        Some(milli) => milli.parse()?,
        None => cpu.parse::<usize>()? * 1000,
    })
}

/// A moment of `up`, recognized by what is on the machine then.
type Moment = (&'static str, fn() -> bool);

const MOMENTS: [Moment; 4] = [
    ("its first namespace", || {
        layout::namespace_file(layout::FABRIC).exists()
    }),
    ("the control plane's first process", || {
        layout::home(layout::CONTROL_NAME)
            .join("logs/init.log")
            .exists()
    }),
    ("the API server's first response", || {
        layout::home(layout::WORKERS[0].name)
            .join("logs/init.log")
            .exists()
    }),
    ("the first containerd", || {
        layout::containerd_socket(layout::WORKERS[0].name).exists()
    }),
];
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Checks that `down` keeps a bucket on request. Then kills `up` at several moments: `down` must leave
/// nothing each time, and a last `up` must work.
pub async fn interrupted_up(test: TestContext) -> Result<()> {
    bucket::make().await?;
    local::down(Buckets::Keep).await?;
    ensure!(
        local::leftovers()? == [format!("directory {}", layout::BUCKETS)] && bucket::dir().exists(),
        "besides a bucket, which was to be kept, these are left: {:?}",
        local::leftovers()?
    );
    // The path of the binary is not used, because another build may have replaced the file since this binary
    // started.
    let own = format!("/proc/{}/exe", std::process::id());
    for (name, moment) in MOMENTS {
        let mut up = crate::process::program(&own, ["cluster", "up"]);
        let mut child = up
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .context("start the harness itself")?;
        let start = Instant::now();
        while !moment() {
            ensure!(start.elapsed() < READY_TIMEOUT, "`up` never gets to {name}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        child.kill().await?;
        ensure!(
            !local::leftovers()?.is_empty(),
            "a kill at {name} leaves nothing to remove"
        );
        local::down(Buckets::Delete)
            .await
            .with_context(|| format!("after a kill at {name}"))?;
        let left = local::leftovers()?;
        ensure!(
            left.is_empty(),
            "after a kill at {name} these are left: {left:?}"
        );
    }
    let start = Instant::now();
    ensure!(
        local::up().await? == local::Startup::Created,
        "a cluster was there after down"
    );
    test.measure("cluster_up_seconds", start.elapsed().as_secs_f64());
    Ok(())
}
