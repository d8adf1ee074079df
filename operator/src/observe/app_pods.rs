//! Reads the Deployment of the app pods, and who has added unready members to the client Service.

use crds::TaskStoreCluster;
use crds::names::{self, annotation, label};
use crds::status::AppPodCounts;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1::{PodSpec, Service};
use kube::ResourceExt;

use super::cache::Cache;
use super::kinds::Packed;
use super::objects::{lifecycle, owner};
use crate::clients::objects::Namespace;
use crate::resources::{annotation_of, app_pods, label_of, sidecar};
use crate::world::{AppPods, Deployment, PublishedBy, cluster_name, key, uid};

/// Never fails, because a store must heal whatever happens to its Deployment.
pub async fn observe(
    namespace: Namespace<'_>,
    cache: &Cache<Packed<apps::Deployment>>,
    cluster: &TaskStoreCluster,
) -> AppPods {
    let name = names::app_deployment(cluster_name(cluster));
    let found = match cache.read(&key(cluster), &name) {
        // The cache lacks foreign Deployments, and stays empty without the permission.
        None if cluster.spec.members.is_some() => namespace.get("get Deployment", &name).await,
        cached => Ok(cached),
    };
    match found {
        Ok(found) => found.map_or(AppPods::Absent, |found| read(&found, cluster)),
        Err(error) if error.is_rejection() => AppPods::Forbidden(error.to_string()),
        Err(error) => AppPods::Unreadable(error.to_string()),
    }
}

pub fn read(found: &apps::Deployment, cluster: &TaskStoreCluster) -> AppPods {
    let (meta, spec) = (&found.metadata, found.spec.clone());
    if label_of(meta, label::MANAGED_BY) != Some(label::MANAGED_BY_VALUE)
        || spec.selector.match_labels != Some(app_pods::selector(cluster))
    {
        return AppPods::Foreign;
    }
    let status = found.status.clone().unwrap_or_default();
    let condition = |kind: &str| {
        status
            .conditions
            .iter()
            .flatten()
            .find(|it| it.type_.as_deref() == Some(kind))
    };
    let progress = condition("Progressing").and_then(|it| it.reason.as_deref());
    let failure = condition("ReplicaFailure").filter(|it| it.status.as_deref() == Some("True"));
    // A Deployment that was restored from a backup starts at the first generation again.
    let written = annotation_of(meta, annotation::TEMPLATE_GENERATION);
    let written = written.and_then(|it| it.parse().ok()).min(meta.generation);
    let is_seen = status.observed_generation >= written;
    let template = spec.template.metadata.unwrap_or_default();
    let pod = spec.template.spec.as_ref();
    let of_template = |key| annotation_of(&template, key);
    let pods = AppPodCounts {
        replicas: status.replicas.unwrap_or(0),
        ready_replicas: status.ready_replicas.unwrap_or(0),
    };
    AppPods::Present(Box::new(Deployment {
        uid: meta.uid.clone().unwrap_or_default(),
        version: meta.resource_version.clone().unwrap_or_default(),
        owner: owner(meta, uid(cluster)),
        lifecycle: lifecycle(meta),
        desired: spec.replicas.unwrap_or(1),
        strategy: spec.strategy.clone(),
        grace_ends: pod.and_then(|pod| grace_ends(found, pod)),
        pods,
        template_hash: of_template(annotation::TEMPLATE_HASH)
            .unwrap_or_default()
            .to_owned(),
        restarted_at: of_template(annotation::RESTARTED_AT).and_then(|it| it.parse().ok()),
        audience: pod.and_then(sidecar::token_audience).cloned(),
        account: pod.and_then(|it| it.service_account_name.clone()),
        adds_token: annotation_of(meta, annotation::ADDS_TOKEN) == Some(label::TRUE),
        is_updating: !is_seen || status.updated_replicas.unwrap_or(0) < pods.replicas,
        is_overdue: is_seen && progress == Some("ProgressDeadlineExceeded"),
        retried_at: annotation_of(meta, annotation::RETRIED_AT).and_then(|it| it.parse().ok()),
        failure: failure.and_then(|it| it.message.clone()),
    }))
}

fn grace_ends(found: &apps::Deployment, pod: &PodSpec) -> Option<Timestamp> {
    let waits_for_pods = found
        .finalizers()
        .iter()
        .any(|it| it == "foregroundDeletion");
    let deleted = found
        .metadata
        .deletion_timestamp
        .as_ref()
        .filter(|_| waits_for_pods)?;
    let grace = SignedDuration::from_secs(sidecar::grace_seconds(pod));
    deleted.0.checked_add(grace).ok()
}

pub fn unready_published_by(service: &Service) -> PublishedBy {
    let spec = service.spec.as_ref();
    let is_set = spec.and_then(|it| it.publish_not_ready_addresses) == Some(true);
    match annotation_of(&service.metadata, annotation::PUBLISHES_UNREADY) {
        _ if !is_set => PublishedBy::Nobody,
        Some(_) => PublishedBy::Operator,
        None => PublishedBy::User,
    }
}
