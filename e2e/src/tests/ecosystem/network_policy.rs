//! kube-router enforces the manual's NetworkPolicy on a store in sidecar mode.

use super::controllers::Controllers;
use super::manual::manifest;
use crate::build::ecosystem::KUBE_ROUTER;
use crate::cluster::local::layout::{PAUSE_IMAGE, SERVICES, WORKERS, kubeconfig};
use crate::cluster::local::network::inside;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT};
use crate::process::output;
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::mailer;
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::names::{CLIENT_PORT, HEALTH_PORT};
use serde_json::{Value, json};

const APP_PORT: u16 = 8080;
/// The images have no shell, so the pods borrow this machine's Perl.
const HOST_DIRS: [&str; 3] = ["/lib", "/lib64", "/usr"];
const PERL: [&str; 3] = ["/usr/bin/perl", "-MIO::Socket::INET", "-e"];

pub async fn is_enforced(test: TestContext) -> Result<()> {
    let router = KUBE_ROUTER.built().await?.join("bin/kube-router");
    let outcome = Controllers::with(&test, async |controllers| {
        for node in WORKERS.map(|it| it.name) {
            let arguments = format!(
                "--run-router=false --run-service-proxy=false --enable-cni=false --health-port=0 \
                 --hostname-override={node} --service-cluster-ip-range={SERVICES} --kubeconfig={}",
                kubeconfig().display()
            );
            controllers.start_on(node, &router, &arguments, &[])?;
        }
        check(&test, &controllers.home).await
    })
    .await;
    // The rules would apply to later pods with the same addresses.
    let remove_rules =
        "iptables-save -t filter | grep -Ev 'KUBE-(ROUTER|POD-FW|NWPLCY)' | iptables-restore";
    for worker in &WORKERS {
        output(&mut inside(worker.name, &["sh", "-c", remove_rules])).await?;
    }
    outcome
}

/// `keda` stands for KEDA's namespace.
async fn check(test: &TestContext, keda: &TestContext) -> Result<()> {
    test.allow_privileged_pods().await?;
    let policy = manifest(test, "access.md", "kind: NetworkPolicy")?.to_string();
    let policy = policy.replace("demo", mailer::NAME);
    test.apply(&policy.replace("keda", &keda.namespace)).await?;

    let mut cluster = mailer::cluster(&images::product().await?.node.reference);
    cluster["spec"]["replicas"] = json!(4);
    add_listener(&mut cluster["spec"]["template"]["spec"])?;
    test.apply_all(&[cluster]).await?;
    let store = test.store(mailer::NAME).await?;
    store.rolled_out(4, READY_TIMEOUT).await?;
    start_pod(test, "client", json!({"uses": mailer::NAME})).await?;
    start_pod(test, "stranger", json!({})).await?;
    start_pod(keda, "scaler", json!({})).await?;

    let app = &format!("deployment/{}", crds::names::app_deployment(mailer::NAME));
    let member = &pod_ip(test, "member").await?;
    let expected = [
        (test, "stranger", member, CLIENT_PORT, false),
        (test, "stranger", member, HEALTH_PORT, false),
        (test, "stranger", member, APP_PORT, true),
        (
            test,
            "stranger",
            &pod_ip(test, "app").await?,
            APP_PORT,
            true,
        ),
        (test, "client", member, CLIENT_PORT, true),
        (test, app, member, CLIENT_PORT, true),
        (keda, "scaler", member, CLIENT_PORT, true),
    ];
    for (home, pod, ip, port, is_admitted) in expected {
        let connect = format!(
            "print IO::Socket::INET->new(PeerAddr => '{ip}:{port}', Timeout => 5) ? 'true' : 'false'"
        );
        let exec = [
            &["exec", pod, "--container=web", "--"],
            &PERL[..],
            &[&connect],
        ]
        .concat();
        poll("the policy applies", READY_TIMEOUT, || async {
            let connected: bool = home.kubectl(&exec).await?.trim().parse()?;
            ensure!(
                connected == is_admitted,
                "{pod} to {ip}:{port}: {connected}"
            );
            Ok(())
        })
        .await?;
    }
    store.kill(&store.leader().await?).await?;
    store.healed(4, READY_TIMEOUT).await.map(drop)
}

/// Adds the container `web`, which accepts connections on the app's port.
fn add_listener(spec: &mut Value) -> Result<()> {
    let listen = format!(
        "$it = IO::Socket::INET->new(LocalPort => {APP_PORT}, Listen => 9); 1 while $it->accept"
    );
    let dirs = HOST_DIRS
        .into_iter()
        .filter(|it| std::path::Path::new(it).exists());
    let (volumes, mounts): (Vec<Value>, Vec<Value>) = dirs
        .map(|dir| {
            let name = &dir[1..];
            (
                json!({"name": name, "hostPath": {"path": dir}}),
                json!({"name": name, "mountPath": dir}),
            )
        })
        .unzip();
    spec["volumes"] = json!(volumes);
    spec["terminationGracePeriodSeconds"] = json!(1);
    let containers = spec["containers"].as_array_mut().context("no containers")?;
    let command = [&PERL[..], &[&listen]].concat();
    containers.push(
        json!({"name": "web", "image": PAUSE_IMAGE, "command": command, "volumeMounts": mounts}),
    );
    Ok(())
}

async fn start_pod(home: &TestContext, name: &str, labels: Value) -> Result<()> {
    let mut spec = json!({"containers": []});
    add_listener(&mut spec)?;
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec});
    home.apply_all(&[pod]).await?;
    let wait = [
        "wait",
        "pod",
        name,
        "--for=condition=Ready",
        KUBECTL_TIMEOUT,
    ];
    home.kubectl(&wait).await.map(drop)
}

async fn pod_ip(test: &TestContext, component: &str) -> Result<String> {
    let selector = format!("--selector=app.kubernetes.io/component={component}");
    test.kubectl(&[
        "get",
        "pods",
        &selector,
        "--output=jsonpath={.items[0].status.podIP}",
    ])
    .await
}
