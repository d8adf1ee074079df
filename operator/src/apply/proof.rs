//! Checks the pod of a new spec with a server-side dry run, before anything is changed. So a pod that the API
//! server, an admission policy or the namespace's security standard refuses never replaces a running one.

use crds::conditions::get;
use crds::names;
use crds::{ConditionType, Reason, TaskStoreCluster, TaskStoreClusterSpec, Violation};
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, Client};

use crate::error::{Error, kubernetes, reason};
use crate::resources::pod::Identity;
use crate::resources::{self, blame, inputs};
use crate::world::{Start, cluster_name, namespace, uid};

/// Part of the message when a quota is full. This refusal is ignored, because the real pod replaces a running
/// one, which the dry run cannot know.
const FULL_QUOTA: &str = "exceeded quota";

/// Whether the spec is still to be checked. That happens once: not again after this process has proven it, or after
/// status shows that it was taken up. Nothing is sent while the cluster is paused.
pub fn is_due(cluster: &TaskStoreCluster, proven_generation: Option<i64>) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    let progressing = get(&status.conditions, ConditionType::Progressing);
    let is_refused = progressing.is_some_and(|known| known.reason == Reason::InvalidSpec.as_str());
    let generation = cluster.metadata.generation;
    let is_taken_up = status.observed_generation == generation && !is_refused;
    let is_proven = proven_generation.is_some() && proven_generation == generation;
    let is_looked_after = cluster.metadata.deletion_timestamp.is_none() && !cluster.spec.paused;
    is_looked_after && !is_taken_up && !is_proven
}

/// Returns why the API server refuses a pod of this spec, with the field, or none if it accepts one. `kept` is the last
/// spec that it has accepted.
pub async fn refused(
    client: &Client,
    cluster: &TaskStoreCluster,
    kept: Option<&TaskStoreClusterSpec>,
    default_image: &str,
) -> Result<Option<Violation>, Error> {
    // The pod of a spec without any field needs no proof either.
    let changed = inputs::changed(kept.unwrap_or(&Default::default()), &cluster.spec);
    if changed.is_empty() {
        return Ok(None);
    }
    // A refusal need not repeat the value that it is about.
    let suspects = match (kept, &cluster.spec.template) {
        (Some(_), _) => Vec::from_iter(changed).join(", "),
        (None, Some(_)) => "spec.template".into(),
        (None, None) => "spec".into(),
    };
    let violation = |field: Option<String>, message: String| Violation {
        field: field.unwrap_or(suspects).into(),
        message: message.into(),
    };
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace(cluster));
    let how = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let made = pods.create(&how, &nobody(cluster, default_image)).await;
    match made {
        Ok(made) => Ok(without_sidecars(&made)
            .filter(|_| cluster.spec.template.is_some())
            .map(|words| violation(None, words))),
        Err(kube::Error::Api(answer))
            if matches!(answer.code, 400 | 403 | 422) && !answer.message.contains(FULL_QUOTA) =>
        {
            let words = reason(&answer.message);
            let advice = resources::pod::advice(cluster, words);
            let field = blame::field(cluster, words);
            Ok(Some(violation(field, format!("{words}{advice}"))))
        }
        Err(kube::Error::Api(answer)) if answer.code == 403 => Ok(None),
        Err(error) => Err(kubernetes("template proven")(error)),
    }
}

/// Returns an error text if the API server knows no sidecars. An older one drops the member's
/// `restartPolicy`, and the app would then wait for the member to end.
fn without_sidecars(made: &Pod) -> Option<String> {
    let spec = made.spec.as_ref();
    let member = spec.and_then(resources::pod::member_container);
    let is_known = member.is_some_and(resources::sidecar::is_sidecar);
    let words = "this Kubernetes knows no sidecar containers: it must be 1.29 or later";
    (!is_known).then(|| words.to_owned())
}

/// Renders the pod of a member that can never exist.
fn nobody(cluster: &TaskStoreCluster, default_image: &str) -> Pod {
    let identity = Identity {
        cluster_id: uid(cluster),
        volume: &names::volume_claim(cluster_name(cluster), Identity::NOBODY.member),
        ..Identity::NOBODY
    };
    // The image is the real one, because a policy may check its registry.
    let image = resources::pod::image(cluster, default_image);
    let mut pod = resources::pod::build(cluster, &identity, image, Start::Serve, false);
    let own = names::service_account(cluster_name(cluster));
    if let Some(spec) = pod.spec.as_mut() {
        // The cluster's own account may not exist yet. Without a name the pod gets the namespace's default
        // account.
        spec.service_account_name.take_if(|account| *account == own);
    }
    pod
}
