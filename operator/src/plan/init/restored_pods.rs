//! Detects a namespace that a backup tool such as Velero restored together with its pods.
//!
//! A member accepts its volume only under the PVC UID in its arguments. A restored pod still has the original UID and
//! serves, but a new pod would get the UID of the new PVC. Passing the original UID on is not safe: the volumes may be
//! copies from different times, and the original store may still be running and writing to the same bucket.
//!
//! So no identity is recorded, which rules out rollouts and backups, until the user sets `spec.recovery.fromClaims`.

use crate::actions::DeleteReason;
use crate::plan::draft::Draft;
use crate::plan::maintenance::objects;
use crate::plan::search;
use crate::plan::waiting::Waiting;
use crate::world::{Phase, Pod, PodPhase, StartMode, recreate_from};

/// Whether at least half of the serving pods were restored. Fewer are replaced like any member that lost its volume.
pub fn are_serving(draft: &Draft<'_>) -> bool {
    let serves = |pod: &&Pod| pod.start == StartMode::Serve && pod.phase != PodPhase::Ended;
    let serving = draft.observed.pods.values().filter(serves);
    let (restored, others): (Vec<&Pod>, _) =
        serving.partition(|pod| draft.observed.is_restored(pod));
    !restored.is_empty() && restored.len() >= others.len()
}

/// Asks for a recovery, and leaves the pods running. If their volumes came back without data, it deletes them instead.
pub fn plan(draft: &mut Draft<'_>, cluster_id: &str) {
    objects::plan(draft, cluster_id);
    let pods = Vec::from_iter(draft.observed.present_pods().map(|pod| pod.member));
    if pods
        .iter()
        .all(|it| draft.observed.phase_of(*it) == Some(Phase::Blank))
    {
        pods.iter()
            .for_each(|it| _ = draft.delete_pod(*it, DeleteReason::Cancelled));
        return;
    }
    let volumes = draft.observed.volumes.values();
    let volumes = volumes.filter(|volume| volume.is_in_use());
    let claims: Vec<String> = volumes.map(|volume| volume.name.clone()).collect();
    let mut how = match draft.cluster.spec.restored_by {
        None => format!("set spec.recovery.fromClaims to [{}]", claims.join(", ")),
        // The two fields exclude each other, and `restoredBy` cannot be removed without a status.
        Some(_) => recreate_from(draft.cluster, &claims),
    };
    if search::policy(draft).is_some() {
        how += "; the bucket may have newer data, so delete the pods first to have the volumes compared with it";
    }
    draft.wait(Waiting::RestoredPods(how));
}
