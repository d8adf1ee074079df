//! KEDA scales workers from zero with the backlog and back, as in the manual's example.

use super::controllers::Controllers;
use super::manual::manifest;
use crate::build::ecosystem::KEDA;
use crate::cluster::local::layout::{PAUSE_IMAGE, kubeconfig};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::tests::TestContext;
use anyhow::{Result, ensure};
use bytes::Bytes;
use load::queue::Queue;
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use taskstore_api::v1;

const API_SERVICE: &str = "v1beta1.external.metrics.k8s.io";
const WORKERS: &str = "deployment/mail-worker";
const COOLDOWN: Duration = Duration::from_secs(5);

pub async fn scales_workers(test: TestContext) -> Result<()> {
    with_cleanup(&test, async |controllers| scale(&test, controllers).await).await
}

/// Runs `body`, which starts KEDA.
pub async fn with_cleanup(
    test: &TestContext,
    body: impl AsyncFnOnce(&mut Controllers) -> Result<()>,
) -> Result<()> {
    Controllers::with(test, async |controllers| {
        let outcome = body(controllers).await;
        // Without KEDA, its finalizers and its API would block the deletion of namespaces.
        test.kubectl(&[
            "delete",
            "scaledobjects,triggerauthentications",
            "--all",
            KUBECTL_TIMEOUT,
        ])
        .await?;
        test.kubectl(&["delete", "apiservice", API_SERVICE, "--ignore-not-found"])
            .await?;
        outcome
    })
    .await
}

async fn scale(test: &TestContext, controllers: &mut Controllers) -> Result<()> {
    let store = test.ready_store("demo", 1).await?;
    start(test, controllers).await?;
    let mut scaled = manifest(test, "queues.md", "kind: ScaledObject")?;
    scaled["spec"]["pollingInterval"] = json!(1);
    scaled["spec"]["cooldownPeriod"] = json!(COOLDOWN.as_secs());
    // By default, the HPA follows its highest recommendation of the last five minutes, even that of the first round.
    scaled["spec"]["advanced"]["horizontalPodAutoscalerConfig"]["behavior"] =
        json!({"scaleDown": {"stabilizationWindowSeconds": 0}});
    let authentication = manifest(test, "queues.md", "kind: TriggerAuthentication")?;
    test.apply_all(&[workers(), authentication, scaled]).await?;
    up_and_down(test, &store).await
}

/// The pods do nothing: the test works in their place, so that it knows the backlog.
fn workers() -> Value {
    let labels = json!({"app": "mail-worker"});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "mail-worker"}, "spec": {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {
            "securityContext": {"runAsNonRoot": true, "runAsUser": 10001, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "worker", "image": PAUSE_IMAGE,
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        }},
    }})
}

async fn up_and_down(test: &TestContext, store: &Store) -> Result<()> {
    let (client, namespace, name) = (store.client().await?, "default".into(), "mail".into());
    let queue = Queue {
        client,
        namespace,
        name,
    };
    let has_workers = |count: u64| {
        move |status: &Value| {
            status["readyReplicas"].as_u64().unwrap_or(0) == count
                && status["observedGeneration"].as_u64() > Some(1)
        }
    };
    test.await_status(WORKERS, READY_TIMEOUT, has_workers(0))
        .await?;
    let task = v1::NewTask {
        lease_ms: 600_000,
        ..Default::default()
    };
    queue.create(vec![task; 80]).await?;
    test.await_status(WORKERS, READY_TIMEOUT, has_workers(4))
        .await?;
    let claimed = queue
        .claim(v1::ClaimRequest {
            max_tasks: 80,
            ..Default::default()
        })
        .await?;
    ensure!(claimed.len() == 80);
    tokio::time::sleep(3 * COOLDOWN).await;
    ensure!(
        test.get(WORKERS).await?["spec"]["replicas"].as_u64() >= Some(4),
        "busy workers were stopped"
    );
    queue.complete(claimed, |_| Bytes::new()).await?;
    test.await_status(WORKERS, READY_TIMEOUT, has_workers(0))
        .await
}

/// Also creates the Secret `keda-client` of the manual.
pub async fn start(test: &TestContext, controllers: &mut Controllers) -> Result<()> {
    let binaries = controllers.install(&KEDA).await?;
    let (home, dir) = (controllers.home.clone(), controllers.dir().to_owned());
    // One certificate secures the adapter's port, and both ends of its connection to the operator.
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    for (file, pem) in [
        ("ca.crt", made.cert.pem()),
        ("tls.crt", made.cert.pem()),
        ("tls.key", made.signing_key.serialize_pem()),
    ] {
        fs::write(dir.join(file), pem)?;
    }
    let unused = rcgen::generate_simple_self_signed(["keda".to_owned()])?;
    let pair = json!({"tls.crt": unused.cert.pem(), "tls.key": unused.signing_key.serialize_pem()});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keda-client"}, "stringData": pair});
    test.apply_all(&[secret]).await?;
    let [grpc, https, metrics] = ports::reserve()?;
    let environment = [
        ("WATCH_NAMESPACE", test.namespace.as_str()),
        ("POD_NAMESPACE", &home.namespace),
        ("KEDA_CLUSTER_OBJECT_NAMESPACE", &home.namespace),
    ];
    let (dir, config) = (dir.display(), kubeconfig().display().to_string());
    let operator = format!(
        "--cert-dir {dir} --metrics-service-bind-address 127.0.0.1:{grpc} \
         --metrics-bind-address 0 --health-probe-bind-address 0"
    );
    let adapter = format!(
        "--cert-dir {dir} --tls-cert-file {dir}/tls.crt --tls-private-key-file {dir}/tls.key --secure-port {https} \
         --port {metrics} --metrics-service-address 127.0.0.1:{grpc} --lister-kubeconfig {config} \
         --authentication-kubeconfig {config} --authorization-kubeconfig {config}"
    );
    controllers.start(binaries.join("keda"), &operator, &environment)?;
    controllers.start(binaries.join("keda-adapter"), &adapter, &environment)?;
    controllers.register_api(API_SERVICE, https).await
}
