//! Hibernation: deletes all pods, the app pods first, and keeps all PVCs. Members resume with the same IDs and volumes.
//!
//! No operation is recorded, because the pods show the progress. Hibernation gives up the quorum on purpose, so it
//! relies on `apply` rechecking the cluster object before it deletes pods.

use crds::{TaskStoreCluster, TaskStoreClusterStatus};

use crate::actions::{DeleteReason, PodAction};
use crate::plan::app_shutdown;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::{Lifecycle, Owner};

/// Whether the cluster is hibernated or about to be. A running operation or bootstrap completes first.
pub fn is_hibernated(cluster: &TaskStoreCluster, progress: &TaskStoreClusterStatus) -> bool {
    let identity = progress.identity.as_ref();
    cluster.spec.hibernated
        && identity.is_some_and(|identity| identity.initialized)
        && progress.operation.is_none()
}

pub fn plan(draft: &mut Draft<'_>) {
    let mut terminating = Vec::from_iter(draft.observed.present_pods().map(|pod| pod.member));
    terminating.retain(|member| draft.observed.is_volume_terminating(*member));
    if !terminating.is_empty() {
        return draft.wait(Waiting::HibernationBlocked(terminating));
    }
    if app_shutdown::plan(&draft.observed.app_pods, draft.now)
        .runs_until
        .is_some()
    {
        return draft.wait(Waiting::AppPodsGone);
    }
    for pod in draft.observed.pods.values() {
        if pod.lifecycle == Lifecycle::Present && pod.owner != Owner::Other {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Hibernated));
        } else {
            draft.wait_for(pod.member, Waiting::PodsGone);
        }
    }
}
