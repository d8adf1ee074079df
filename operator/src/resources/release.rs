//! Chooses the template of a new pod. While a release waits for its canary, every other pod gets the last template that
//! worked, as the old ReplicaSet of a Deployment would give it.

use std::borrow::Cow;

use crds::{MemberId, TaskStoreCluster};

use super::spec_hash;
use crate::world::{Observed, StartMode, digest, recorded};

/// Hashes all that a member's pod is made from, so that any fix ends the wait for a canary.
pub fn revision(cluster: &TaskStoreCluster) -> String {
    let spec = &cluster.spec;
    let mut inputs = serde_json::json!([
        spec_hash::hash(spec),
        spec.template,
        spec.image,
        spec.restarted_at
    ]);
    inputs.sort_all_objects();
    digest(&inputs)
}

/// Returns the member whose updated pod the release waits for.
pub fn canary(cluster: &TaskStoreCluster) -> Option<MemberId> {
    let canary = recorded(cluster).release.as_ref()?.canary.as_ref()?;
    (canary.revision == revision(cluster)).then_some(canary.member)
}

/// Whether this member's pod must not get the spec's template yet.
pub fn holds_back(cluster: &TaskStoreCluster, member: MemberId) -> bool {
    canary(cluster).is_some_and(|canary| canary != member)
}

/// Returns the cluster to render a member's pod from.
pub fn for_member<'a>(
    cluster: &'a TaskStoreCluster,
    observed: &Observed,
    member: MemberId,
    start: StartMode,
) -> Cow<'a, TaskStoreCluster> {
    let is_held_back = start == StartMode::Serve && holds_back(cluster, member);
    with_working_template(cluster, observed, is_held_back)
}

pub fn for_app_pods<'a>(
    cluster: &'a TaskStoreCluster,
    observed: &Observed,
) -> Cow<'a, TaskStoreCluster> {
    with_working_template(cluster, observed, canary(cluster).is_some())
}

fn with_working_template<'a>(
    cluster: &'a TaskStoreCluster,
    observed: &Observed,
    is_held_back: bool,
) -> Cow<'a, TaskStoreCluster> {
    let mut released = Cow::Borrowed(cluster);
    let templates = observed.templates.as_ref().filter(|_| is_held_back);
    if let Some(working) = templates.and_then(|it| it.working.as_ref()) {
        released.to_mut().spec.template = Some(working.clone());
    }
    released
}
