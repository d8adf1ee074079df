//! Validates the pod of a new spec with a server-side dry run. A pod that the API server, an admission policy, Pod
//! Security or a quota would reject then never replaces a running one.

use crds::conditions::message;
use crds::names;
use crds::{ConditionType, Reason, TaskStoreCluster, TaskStoreClusterSpec, Violation};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::PostParams;

use crate::clients::objects::Namespace;
use crate::error::{Result, is_rejection, kubernetes, reason};
use crate::observe::objects as seen;
use crate::resources::pod::Identity;
use crate::resources::{self, quota, rejected_field, spec_hash};
use crate::world::{
    Lifecycle, Pod as SeenPod, PodPhase, StartMode, cluster_name, identity, is_managed, recorded,
    uid,
};

/// Why the API server rejected a pod, with its message.
enum Rejection {
    Quota(String),
    Invalid(String),
}

/// Each generation is checked once: it is skipped if this process has verified it or status shows it as accepted.
/// Paused clusters are never checked.
pub fn is_due(cluster: &TaskStoreCluster, verified_generation: Option<i64>) -> bool {
    let (status, kind) = (recorded(cluster), ConditionType::Progressing);
    let is_rejected = message(&status.conditions, kind, Reason::InvalidSpec).is_some();
    let generation = cluster.metadata.generation;
    let is_accepted = status.observed_generation == generation && !is_rejected;
    let is_verified = verified_generation.is_some() && verified_generation == generation;
    is_managed(cluster) && !is_accepted && !is_verified
}

/// Returns the violation if the API server rejects this spec's pod. `kept` is the last accepted spec.
pub async fn check(
    client: &Client,
    cluster: &TaskStoreCluster,
    kept: Option<&TaskStoreClusterSpec>,
    default_image: &str,
) -> Result<Option<Violation>> {
    // Without a previous spec, compare with the defaults, which need no check.
    let changed = spec_hash::changed(kept.unwrap_or(&Default::default()), &cluster.spec);
    if changed.is_empty() {
        return Ok(None);
    }
    // Fallback for a rejection that does not quote the offending value.
    let suspects = match (kept, &cluster.spec.template) {
        (Some(_), _) => Vec::from_iter(changed.clone()).join(", "),
        (None, Some(_)) => "spec.template".into(),
        (None, None) => "spec".into(),
    };
    let violation = |field: &str, message| Ok(Some(Violation::new(field.to_owned(), message)));
    let pod = placeholder(cluster, default_image);
    match dry_run(client, &pod).await? {
        Ok(made) if cluster.spec.template.is_some() && !has_sidecar(&made) => {
            let message = "sidecar containers need Kubernetes 1.29 or later";
            return violation("spec.template", message.to_owned());
        }
        Err(Rejection::Invalid(message)) => {
            let advice = resources::pod::advice(cluster, &message);
            let field = rejected_field::find(cluster, &message).unwrap_or(suspects);
            return violation(&field, format!("{message}{advice}"));
        }
        // A full quota is inconclusive, because the real pod replaces a running one.
        Ok(_) | Err(Rejection::Quota(_)) => {}
    }
    let mut sizes = ["spec.resources", "spec.template"].into_iter();
    if let Some(field) = sizes.find(|field| changed.contains(*field))
        && identity(cluster).is_some_and(|identity| identity.initialized)
        && let Some(message) = quota_rejection(client, cluster, &pod).await?
    {
        let message = format!(
            "the new pods exceed the quota, even after the old ones are deleted: {message}"
        );
        return violation(field, message);
    }
    Ok(None)
}

/// Returns the quota's message if it has no room for all members with this pod.
async fn quota_rejection(
    client: &Client,
    cluster: &TaskStoreCluster,
    pod: &Pod,
) -> Result<Option<String>> {
    // A limit on pod size may reject the combined pod. Then at least one member must fit.
    for count in [usize::try_from(cluster.spec.voters()).unwrap_or(1), 1] {
        let Err(rejection) = dry_run(client, &quota::times(pod.clone(), count)).await? else {
            break;
        };
        if let Rejection::Quota(message) = rejection {
            let pods = Namespace::of(client, cluster).listed::<Pod>(cluster_name(cluster));
            let mut pods = pods.await.map_err(kubernetes("list pods"))?;
            let counts =
                |pod: SeenPod| pod.lifecycle == Lifecycle::Present && pod.phase != PodPhase::Ended;
            pods.retain(|pod| seen::pod(pod, "").is_some_and(counts));
            pods.truncate(count);
            return Ok(quota::is_too_much(&message, &pods).then_some(message));
        }
    }
    Ok(None)
}

/// Returns the pod that the API server would create, or its rejection.
async fn dry_run(client: &Client, pod: &Pod) -> Result<Result<Pod, Rejection>> {
    let how = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    match Namespace::of(client, pod).api().create(&how, pod).await {
        Err(kube::Error::Api(status)) if is_rejection(&status) => {
            let message = reason(&status.message).to_owned();
            Ok(Err(match message.contains(quota::EXCEEDED) {
                true => Rejection::Quota(message),
                false => Rejection::Invalid(message),
            }))
        }
        made => made.map(Ok).map_err(kubernetes("dry-run pod")),
    }
}

/// An API server without native sidecars drops the member's `restartPolicy`, and the app would wait forever for it to
/// exit.
fn has_sidecar(made: &Pod) -> bool {
    let spec = made.spec.as_ref();
    let member = spec.and_then(resources::pod::member_container);
    member.is_some_and(resources::sidecar::is_sidecar)
}

fn placeholder(cluster: &TaskStoreCluster, default_image: &str) -> Pod {
    let identity = Identity {
        cluster_id: uid(cluster),
        volume: &names::volume_claim(cluster_name(cluster), Identity::PLACEHOLDER.member),
        ..Identity::PLACEHOLDER
    };
    // The image is the real one, because a policy may check its registry.
    let image = resources::pod::image(cluster, default_image);
    let mut pod = resources::pod::build(cluster, &identity, image, StartMode::Serve, false);
    let own = names::service_account(cluster_name(cluster));
    if let Some(spec) = pod.spec.as_mut() {
        // The cluster's own ServiceAccount may not exist yet, so use the namespace's default.
        spec.service_account_name.take_if(|account| *account == own);
    }
    pod
}
