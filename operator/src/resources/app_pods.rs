//! Renders the Deployment of the app pods: `spec.template` without a member, connected to the client Service.
//!
//! As for the members, the spec's fields are hashed and not the result, so that an operator upgrade restarts nothing.

use std::collections::BTreeMap;

use crds::TaskStoreCluster;
use crds::names::{self, annotation, label};
use k8s_openapi::api::apps::v1::{Deployment, DeploymentStrategy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::template::template;
use super::{add_metadata, labels, manifest, metadata, sidecar, string_map};
use crate::world::{cluster_name, digest, namespace};

/// Returns `None` without `spec.members`. `generation` is the one that the Deployment has once this is written.
pub fn build(cluster: &TaskStoreCluster, generation: i64, adds_token: bool) -> Option<Deployment> {
    let (name, spec) = (cluster_name(cluster), &cluster.spec);
    let host = names::client_host(name, namespace(cluster));
    let pod = sidecar::App::of(cluster)?.connected(cluster, &template(cluster), &host);
    let mut own = string_map([(annotation::TEMPLATE_GENERATION, &generation.to_string())]);
    own.extend(adds_token.then(|| (annotation::ADDS_TOKEN.into(), label::TRUE.into())));
    Some(Deployment {
        metadata: ObjectMeta {
            annotations: Some(own),
            ..metadata(cluster, names::app_deployment(name))
        },
        spec: manifest(json!({
            "replicas": spec.app_pods()?,
            "selector": {"matchLabels": selector(cluster)},
            "strategy": strategy(cluster),
            "template": {"metadata": pod_metadata(cluster), "spec": pod},
        })),
        status: None,
    })
}

pub fn strategy(cluster: &TaskStoreCluster) -> DeploymentStrategy {
    manifest(json!({"type": "RollingUpdate", "rollingUpdate": cluster.spec.update_limits()}))
}

pub fn selector(cluster: &TaskStoreCluster) -> BTreeMap<String, String> {
    string_map([
        (label::APP_COMPONENT, label::COMPONENT_APP),
        (label::CLUSTER, cluster_name(cluster)),
    ])
}

/// Hashes the fields that need new app pods. The token and `restartedAt` are compared instead, so that removing them
/// restarts nothing.
pub fn hash(cluster: &TaskStoreCluster) -> String {
    let spec = &cluster.spec;
    let mut inputs = json!({
        "template": spec.template,
        "podMetadata": spec.pod_metadata,
        "imagePullSecrets": spec.image_pull_secrets,
        "serviceAccountName": spec.service_account_name,
        "serviceAccountAnnotations": spec.service_account_metadata.annotations,
        "userIds": spec.user_ids,
        "hasOwnCa": spec.tls.secret_name.is_none(),
    });
    inputs.sort_all_objects();
    digest(&inputs)
}

fn pod_metadata(cluster: &TaskStoreCluster) -> ObjectMeta {
    let spec = &cluster.spec;
    let mut annotations = string_map([(annotation::TEMPLATE_HASH, &hash(cluster))]);
    let restarted_at = spec.restarted_at.as_ref();
    annotations.extend(restarted_at.map(|it| (annotation::RESTARTED_AT.into(), it.0.to_string())));
    let mut metadata = ObjectMeta {
        labels: Some(
            labels(cluster)
                .into_iter()
                .chain(selector(cluster))
                .collect(),
        ),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    };
    if let Some(template) = &spec.template {
        sidecar::add_template_metadata(&mut metadata, &template.metadata);
    }
    add_metadata(&mut metadata, &spec.pod_metadata);
    metadata
}
