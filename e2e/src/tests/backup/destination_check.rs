//! Runs `taskstore backup check` in a pod against the S3 server: path-style, virtual-hosted, and configured only by a
//! Secret with standard variables. A wrong key or region must be rejected.

use crate::cluster::bucket;
use crate::cluster::store::READY_TIMEOUT;
use crate::release::images;
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};
use kube::runtime::wait::await_condition;

/// The server's own region, which is also the client's default.
const REGION: &str = "--region=us-east-1";

pub async fn against_s3(test: TestContext) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let bad = ["create", "secret", "generic", "wrong"];
    let keys = [
        "--from-literal=AWS_ACCESS_KEY_ID=taskstore-local",
        "--from-literal=AWS_SECRET_ACCESS_KEY=wrong",
    ];
    test.kubectl(&[&bad[..], &keys].concat()).await?;
    let ca = format!("--from-literal=ca.crt={}", bucket::ca_pem()?);
    test.kubectl(&["create", "configmap", "ca", &ca]).await?;

    let mut whole = vec![
        ("AWS_ENDPOINT_URL", bucket::endpoint_here()),
        ("AWS_CA_BUNDLE", bucket::ca_pem()?),
    ];
    whole.extend(bucket::credentials()?);
    let whole = whole
        .iter()
        .map(|(name, value)| format!("--from-literal={name}={value}"));
    let whole: Vec<String> = whole.collect();
    let whole = whole.iter().map(String::as_str);
    let create = ["create", "secret", "generic", "whole"];
    let create: Vec<&str> = create.into_iter().chain(whole).collect();
    test.kubectl(&create).await?;

    let endpoint = format!("--endpoint={}", bucket::endpoint());
    let given = |style| vec![endpoint.as_str(), "--ca-file=/ca/ca.crt", style];
    for (name, secret, arguments) in [
        ("in-path", bucket::SECRET, given("--path-style")),
        ("in-host", bucket::SECRET, given(REGION)),
        ("by-secret", "whole", Vec::new()),
    ] {
        let (phase, reported) = check(&test, name, secret, &arguments).await?;
        ensure!(
            phase == "Succeeded",
            "the check {name} ended as {phase}: {reported}"
        );
    }
    let (phase, reported) =
        check(&test, "far", bucket::SECRET, &given("--region=eu-west-1")).await?;
    ensure!(
        phase == "Failed" && reported.contains("us-east-1"),
        "a check for another region ended as {phase}: {reported}"
    );
    let (phase, reported) = check(&test, "wrong", "wrong", &given("--path-style")).await?;
    ensure!(
        phase == "Failed" && reported.contains("credentials are not accepted"),
        "a check with a wrong key ended as {phase}: {reported}"
    );
    let left = bucket::dir().join(&test.namespace);
    ensure!(!left.exists(), "the checks left {}", left.display());
    Ok(())
}

/// Runs `taskstore backup check` in a pod. Returns the pod's final phase and its output.
async fn check(
    test: &TestContext,
    name: &str,
    secret: &str,
    arguments: &[&str],
) -> Result<(String, String)> {
    let image = images::product().await?.node.reference;
    let url = bucket::url(&test.namespace);
    let arguments: String = arguments.iter().map(|it| format!("\"{it}\", ")).collect();
    test
        .apply(&format!(
            "apiVersion: v1
kind: Pod
metadata: {{ name: {name} }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext: {{ runAsNonRoot: true, seccompProfile: {{ type: RuntimeDefault }} }}
  containers:
  - name: check
    image: {image}
    args: [backup, check, --url, \"{url}\", {arguments}--credentials-dir, /credentials]
    securityContext: {{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {{ drop: [ALL] }} }}
    volumeMounts: [{{ name: ca, mountPath: /ca }}, {{ name: credentials, mountPath: /credentials }}]
  volumes:
  - {{ name: ca, configMap: {{ name: ca }} }}
  - {{ name: credentials, secret: {{ secretName: {secret} }} }}
"
        ))
        .await?;
    let pods: Api<Pod> = Api::namespaced(test.cluster.client().await?, &test.namespace);
    let ended = |pod: Option<&Pod>| {
        phase(pod).is_some_and(|phase| phase != "Pending" && phase != "Running")
    };
    let pod = tokio::time::timeout(READY_TIMEOUT, await_condition(pods.clone(), name, ended))
        .await
        .context("the check does not end")??;
    let reported = pods.logs(name, &LogParams::default()).await?;
    Ok((phase(pod.as_ref()).unwrap_or_default().to_owned(), reported))
}

fn phase(pod: Option<&Pod>) -> Option<&str> {
    pod?.status.as_ref()?.phase.as_deref()
}
