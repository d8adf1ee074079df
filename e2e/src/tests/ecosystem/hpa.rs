//! Kubernetes' HorizontalPodAutoscaler scales an app in sidecar mode by the CPU that metrics-server reports.

use super::controllers::Controllers;
use super::manual::example;
use crate::build::ecosystem::METRICS_SERVER;
use crate::cluster::local::layout::kubeconfig;
use crate::cluster::store::READY_TIMEOUT;
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::mailer::{self, Backlog, member_containers};
use anyhow::{Result, ensure};
use serde_json::json;

const API_SERVICE: &str = "v1beta1.metrics.k8s.io";

pub async fn follows_cpu(test: TestContext) -> Result<()> {
    Controllers::with(&test, async |controllers| {
        let outcome = scale(&test, controllers).await;
        // An API without its server would block the deletion of namespaces.
        test.kubectl(&["delete", "apiservice", API_SERVICE, "--ignore-not-found"])
            .await?;
        outcome
    })
    .await
}

async fn scale(test: &TestContext, controllers: &mut Controllers) -> Result<()> {
    let binary = METRICS_SERVER.built().await?.join("bin/metrics-server");
    let ([port], config) = (ports::reserve()?, kubeconfig().display().to_string());
    let arguments = format!(
        "--cert-dir . --secure-port {port} --metric-resolution 10s --kubelet-request-timeout 8s --kubelet-insecure-tls \
         --kubelet-preferred-address-types InternalIP --kubeconfig {config} --authentication-kubeconfig {config} \
         --authorization-kubeconfig {config}"
    );
    controllers.start(binary, &arguments, &[])?;
    controllers.register_api(API_SERVICE, port).await?;

    let mut autoscaler = example(test, "autoscalers/hpa.yaml", "sidecar.md")?;
    autoscaler["spec"]["maxReplicas"] = json!(5);
    autoscaler["spec"]["behavior"] = json!({"scaleDown": {"stabilizationWindowSeconds": 0}});
    let cluster = mailer::cluster(&images::product().await?.node.reference);
    test.apply_all(&[cluster]).await?;
    let store = test.store(mailer::NAME).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    let (mut backlog, members) = (
        Backlog::open(&store).await?,
        member_containers(&store).await?,
    );
    test.apply_all(&[autoscaler]).await?;
    // Starting a process for each task takes more than the requested CPU.
    backlog.await_working(5).await?;
    backlog.finish().await?;
    store.ready(3, READY_TIMEOUT).await?;
    let now = member_containers(&store).await?;
    ensure!(now == members, "members went from {members:?} to {now:?}");
    Ok(())
}
