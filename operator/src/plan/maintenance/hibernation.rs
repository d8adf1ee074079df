//! Hibernation: deletes all pods and keeps all PVCs. Members resume with the same IDs and volumes.
//!
//! No operation is recorded, because the pods show the progress. Hibernation gives up the quorum on purpose, so it
//! relies on `apply` rechecking the cluster object before it deletes pods.

use crds::{TaskStoreCluster, TaskStoreClusterStatus};

use crate::actions::{PodAction, PodEnd};
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::{Life, Owner};

/// Whether the cluster is hibernated or about to be. A running operation or bootstrap completes first.
pub fn is_asleep(cluster: &TaskStoreCluster, progress: &TaskStoreClusterStatus) -> bool {
    let identity = progress.identity.as_ref();
    cluster.spec.hibernated
        && identity.is_some_and(|identity| identity.initialized)
        && progress.operation.is_none()
}

pub fn plan(draft: &mut Draft<'_>) {
    let mut going = Vec::from_iter(draft.observed.present_pods().map(|pod| pod.member));
    going.retain(|member| draft.observed.is_volume_going(*member));
    if !going.is_empty() {
        return draft.wait(Waiting::KeptAwake(going));
    }
    for pod in draft.observed.pods.values() {
        if pod.life == Life::Present && pod.owner != Owner::Other {
            draft.act(PodAction::Delete(pod.seen(), PodEnd::Hibernated));
        } else {
            draft.wait_for(pod.member, Waiting::PodsGone);
        }
    }
}
