//! The Service, certificate and pod labels for external clients follow the spec.

use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use anyhow::{Context, Result, ensure};
use crds::names::client_service;
use k8s_openapi::api::core::v1::Service;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use taskstore_api::{Pem, Trust, v1};
use tokio::time::timeout;

const HOST: &str = "tasks.example.org";
const NOTE: &str = "example.org/balancer";

pub async fn external_clients(test: TestContext) -> Result<()> {
    let asked = format!(
        "  service: {{ type: NodePort, annotations: {{ {NOTE}: internal }} }}
  tls: {{ hostNames: [{HOST}] }}
  podMetadata: {{ labels: {{ team: blue }} }}
"
    );
    let store = test.store("store").await?;
    test.apply(&(small(&store.name, 1) + &asked)).await?;
    store.ready(1, READY_TIMEOUT).await?;
    for pod in store.pods().await? {
        let team = pod.metadata.labels.and_then(|mut all| all.remove("team"));
        ensure!(
            team.as_deref() == Some("blue"),
            "a pod has the team {team:?}"
        );
    }
    let mut endpoints = store.endpoints().await?;
    endpoints.trust = Trust::Tls {
        ca: Pem::Text(store.ca_pem().await?),
        server_name: Some(HOST.to_owned()),
        identity: None,
    };
    let client = store.client_at(&endpoints).await?;
    let request = v1::QueueStatsRequest {
        namespace: "any".to_owned(),
        queue: "any".to_owned(),
        ..Default::default()
    };
    let served = client.queue_stats(request).await;
    served.with_context(|| format!("the certificate is not valid for {HOST}"))?;

    becomes(&store, "NodePort", Some("internal")).await?;
    let change = serde_json::json!({"service": {"type": "ClusterIP", "annotations": null}});
    store.patch(&change.to_string()).await?;
    becomes(&store, "ClusterIP", None).await
}

/// Waits until the Service for clients has this type, a port on the nodes only if the type has one, and this
/// annotation.
async fn becomes(store: &Store, kind: &str, note: Option<&str>) -> Result<()> {
    let services: Api<Service> = Api::namespaced(store.kube.clone(), &store.namespace);
    let is_as_asked = |found: Option<&Service>| {
        let Some(service) = found else { return false };
        let annotations = service.metadata.annotations.as_ref();
        let spec = service.spec.clone().unwrap_or_default();
        let mut ports = spec.ports.iter().flatten();
        spec.type_.as_deref() == Some(kind)
            && ports.all(|port| port.node_port.is_some() == (kind == "NodePort"))
            && annotations
                .and_then(|all| all.get(NOTE))
                .map(String::as_str)
                == note
    };
    let name = client_service(&store.name);
    let changed = await_condition(services, &name, is_as_asked);
    let changed = timeout(READY_TIMEOUT, changed).await;
    changed.with_context(|| format!("the Service does not become a {kind} with {note:?}"))??;
    Ok(())
}
