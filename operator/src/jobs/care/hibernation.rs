//! Puts a cluster to sleep: no pod runs, and every volume stays. When the cluster wakes, its members return
//! with the same ids and volumes.
//!
//! Status records nothing for this. The pods show how far it has come, and without a leader the roster is the
//! recorded one. Hibernation ends a quorum on purpose, so `apply` reads the cluster object again before it
//! deletes a pod.

use crds::{TaskStoreCluster, TaskStoreClusterStatus};

use crate::actions::{PodAction, PodEnd};
use crate::jobs::draft::Draft;
use crate::jobs::waiting::Waiting;
use crate::world::{Life, Owner};

/// Whether the cluster sleeps or goes to sleep now. A running operation is completed first, and so is a
/// bootstrap, because only a complete configuration is put to sleep.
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
