//! Creates, changes and deletes the members' pods.

use std::collections::BTreeMap;

use crds::names::{self, annotation, label};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tracing::warn;

use super::scope::Scope;
use super::volumes;
use super::writes::{create_for_member, patch};
use crate::actions::PodAction;
use crate::clock;
use crate::error::{Error, Result, is_rejection, kubernetes, outdated, reason};
use crate::resources::{placement::Placement, pod, release, sidecar};
use crate::world::sizes::{self, Memory, Resource};
use crate::world::{Rejected, StartMode, VersionedRef};

pub async fn act(scope: &Scope<'_>, action: &PodAction) -> Result {
    let name = |pod: &VersionedRef| names::pod(scope.name(), pod.member);
    match action {
        PodAction::Create {
            member,
            volume_uid,
            start,
            is_voter,
        } => {
            let (context, volume) = ("create pod", volumes::name(scope, *member));
            let restore = scope.observed.restore_request(scope.cluster);
            let restore = restore.filter(|_| *start == StartMode::Restore);
            if *start == StartMode::Restore && restore.is_none() {
                return Err(Error::Stale { context });
            }
            let identity = pod::Identity {
                cluster_id: &scope.cluster_id,
                member: *member,
                volume: &volume,
                volume_uid,
                restore,
                placement: Placement::of(scope.cluster, scope.observed, *member),
            };
            let image = pod::member_image(scope.cluster, scope.observed, *member, *start);
            let released = release::for_member(scope.cluster, scope.observed, *member, *start);
            let sized = sizes::for_member(&released, *member, scope.observed.volume_of(*member));
            let pod = pod::build(&sized, &identity, image, *start, *is_voter);
            create_for_member(scope, context, &pod, (*member, Resource::Memory)).await
        }
        PodAction::Resize(pod, memory) => resize(scope, pod, memory).await,
        PodAction::MarkResized(pod, memory) => {
            let annotations = pod::hash_annotations(&memory.applied_to(scope.cluster));
            let change = json!({ "metadata": { "annotations": annotations } });
            patch::<Pod>(scope, "mark pod resized", &name(pod), &pod.version, change).await
        }
        PodAction::SetVolumeSize(pod, bytes) => {
            let change = json!({ "metadata": { "annotations": { annotation::VOLUME_SIZE: bytes.to_string() } } });
            patch::<Pod>(scope, "set volume size", &name(pod), &pod.version, change).await
        }
        PodAction::MarkVoter(pod) => {
            let change = json!({ "metadata": { "labels": { label::VOTER: label::TRUE } } });
            patch::<Pod>(scope, "set voter label", &name(pod), &pod.version, change).await
        }
        PodAction::Delete(pod, _) => delete(scope, pod, None).await,
        PodAction::Renew(pod, _) => delete(scope, pod, Some(&pod.version)).await,
        PodAction::SetImage {
            pod,
            image,
            replaces,
            ..
        } => {
            let observed = scope.observed.pod_of(pod.member);
            let mut annotations = json!({ annotation::IMAGE: scope.cluster.spec.image });
            if observed.is_none_or(|pod| pod.image != *image) {
                let started = observed.map(|pod| &pod.started_image);
                annotations[annotation::REPLACED_CONTAINER] = json!(replaces);
                annotations[annotation::REPLACED_IMAGE] =
                    json!(started.filter(|_| replaces.is_some()));
            }
            let images = [(
                member_list(scope, pod),
                names::MEMBER_CONTAINER,
                image.as_str(),
            )];
            set_images(scope, "set image", pod, annotations, images).await
        }
        PodAction::SetAppImages {
            pod,
            images,
            replaces,
        } => {
            let context = "set app images";
            let app = sidecar::App::of(scope.cluster).ok_or(Error::Stale { context })?;
            let annotations = json!({
                annotation::APP_IMAGES: sidecar::named(&app.images()),
                annotation::REPLACED_APP_CONTAINERS: replaces.join(","),
            });
            let images = images.iter().map(|(name, image)| {
                let list = match app.has_sidecar(name) {
                    true => "initContainers",
                    false => "containers",
                };
                (list, name.as_str(), image.as_str())
            });
            set_images(scope, context, pod, annotations, images).await
        }
    }
}

/// Returns the list of the pod's spec that has the member's container.
fn member_list(scope: &Scope<'_>, pod: &VersionedRef) -> &'static str {
    match scope
        .observed
        .pod_of(pod.member)
        .and_then(|pod| pod.app.as_ref())
    {
        None => "containers",
        Some(_) => "initContainers",
    }
}

/// A rejection is remembered instead of returned, because the plan has another way to grow.
async fn resize(scope: &Scope<'_>, pod: &VersionedRef, memory: &Memory) -> Result {
    let resources = json!({
        "requests": { "memory": memory.request_or_limit() },
        "limits": { "memory": memory.limit },
    });
    let change = Patch::Strategic(json!({
        "metadata": { "resourceVersion": pod.version },
        "spec": { member_list(scope, pod): [{ "name": names::MEMBER_CONTAINER, "resources": resources }] },
    }));
    let (name, how) = (names::pod(scope.name(), pod.member), PatchParams::default());
    let pods = scope.namespace.api::<Pod>();
    let message = match pods.patch_subresource("resize", &name, &how, &change).await {
        // If the pod itself is gone, nothing has its UID again.
        Err(kube::Error::Api(status)) if status.is_not_found() => {
            "resizing a pod needs Kubernetes 1.33 or later".to_owned()
        }
        Err(kube::Error::Api(status)) if is_rejection(&status) => {
            reason(&status.message).to_owned()
        }
        patched => return patched.map(drop).map_err(kubernetes("resize pod")),
    };
    warn!(pod = name, error = message, "failed to resize pod");
    let rejected = Rejected {
        subject: (pod.uid.clone(), memory.limit_bytes()),
        message,
        at: clock::now(),
    };
    scope.memory(|memory| {
        memory
            .responses
            .rejected_resize
            .insert(pod.member, rejected)
    });
    Ok(())
}

async fn delete(scope: &Scope<'_>, pod: &VersionedRef, version: Option<&str>) -> Result {
    let (namespace, name) = (scope.namespace, names::pod(scope.name(), pod.member));
    let deleted = namespace.delete::<Pod>("delete pod", &name, &pod.uid, version);
    deleted.await
}

/// `images` holds (list, container, image). The patch contains only what changes, so that anything injected into the
/// pod is preserved.
async fn set_images<'a>(
    scope: &Scope<'_>,
    context: &'static str,
    pod: &VersionedRef,
    annotations: Value,
    images: impl IntoIterator<Item = (&'static str, &'a str, &'a str)>,
) -> Result {
    let mut spec = BTreeMap::<_, Vec<Value>>::new();
    for (list, name, image) in images {
        let containers = spec.entry(list).or_default();
        containers.push(json!({ "name": name, "image": image }));
    }
    let metadata = json!({ "resourceVersion": pod.version, "annotations": annotations });
    // A merge patch would replace the whole list of containers.
    let change = Patch::Strategic(json!({ "metadata": metadata, "spec": spec }));
    let (name, how) = (names::pod(scope.name(), pod.member), PatchParams::default());
    let pods = scope.namespace.api::<Pod>();
    let patched = pods.patch(&name, &how, &change).await;
    patched.map(drop).map_err(outdated(context))
}
