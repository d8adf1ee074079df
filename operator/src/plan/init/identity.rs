//! Determines the identity of the cluster's store, and records it before anything else happens.
//!
//! An empty status does not imply a new cluster if a formatted volume with its name exists: backup tools, `kubectl
//! replace --force` and recreation all drop the status.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{AdoptStep, Job};

use crate::plan::draft::Draft;
use crate::plan::init::start::{self, Volumes};
use crate::plan::init::{FIRST_INCARNATION, adoption, from_pvcs, leftovers, restored_pods};
use crate::plan::maintenance::{healing, objects};
use crate::plan::restore;
use crate::plan::waiting::Waiting;
use crate::world::{Lifecycle, Owner, PodPhase, Restore, StartMode, Volume, VolumeState, uid};

pub fn plan(draft: &mut Draft<'_>) {
    leftovers::delete_pods(draft);
    let earlier = earlier_objects(draft);
    if !earlier.is_empty() {
        return draft.wait(Waiting::EarlierObjects(earlier));
    }
    let mut pods = draft.observed.pods.values();
    let someone_serves =
        pods.any(|pod| pod.start == StartMode::Serve && pod.phase != PodPhase::Ended);
    let is_restored = restored_pods::are_serving(draft);
    if (!someone_serves || is_restored) && from_pvcs::take(draft) {
        return;
    }
    let mut volumes: Vec<&Volume> = draft.observed.volumes.values().collect();
    volumes.retain(|volume| volume.state != VolumeState::Retired);
    let mut formatted = volumes.clone();
    formatted.retain(|volume| volume.state == VolumeState::Formatted);
    // An unformatted volume of a later incarnation is left over from an unfinished in-place restore.
    let is_leftover = |volume: &Volume| {
        let is_earlier = |other: &&Volume| {
            other.cluster_id == volume.cluster_id
                && other.member.incarnation() < volume.member.incarnation()
        };
        volume.state == VolumeState::Unformatted && formatted.iter().any(is_earlier)
    };
    volumes.retain(|volume| !is_leftover(volume));
    if let Some(Restore::Pending | Restore::Resolved(_)) = &draft.observed.restore {
        // A restore must not adopt the store of a previous cluster with this name.
        let earlier = formatted.iter();
        let earlier = earlier.filter(|volume| volume.cluster_id != uid(draft.cluster));
        let names: Vec<String> = earlier.map(|volume| volume.name.clone()).collect();
        if !names.is_empty() {
            draft.wait(Waiting::VolumesBeforeRestore(names));
            return restore::poll(draft);
        }
    }
    let ids = volumes.iter();
    let ids = ids.map(|volume| (volume.cluster_id.clone(), volume.member.incarnation()));
    let mut ids: BTreeSet<(String, u16)> = ids.collect();
    if ids.len() > 1 {
        let ids = ids.iter();
        let ids = ids.map(|(id, incarnation)| format!("{id}/{incarnation}"));
        return draft.wait(Waiting::VolumesOfSeveralClusters(ids.collect()));
    }
    let Some((cluster_id, _)) = ids.pop_first() else {
        // A new store's ID is the cluster's UID, so concurrent operators agree on it.
        let first = MemberId::new(FIRST_INCARNATION, draft.next_number());
        return match draft.cluster.spec.restored_by {
            Some(_) => restore::begin(draft),
            None => _ = start::plan(draft, uid(draft.cluster), &[first], Volumes::New),
        };
    };
    let mut members: Vec<MemberId> = volumes.iter().map(|volume| volume.member).collect();
    members.sort_unstable();
    if formatted.is_empty() {
        let first = members[0];
        match draft.cluster.spec.restored_by {
            Some(_) => restore::resume(draft, &cluster_id, first),
            // No volume was ever formatted, so no membership exists and the bootstrap can restart.
            None => _ = start::plan(draft, &cluster_id, &members, Volumes::New),
        }
    } else if is_restored {
        restored_pods::plan(draft, &cluster_id);
    } else if someone_serves {
        rebuild_from_leader(draft, &cluster_id);
    } else if let Some(Job::Adopt(_)) = draft.job() {
        objects::plan(draft, &cluster_id);
        adoption::plan(draft, &cluster_id, &members);
    } else {
        draft.begin(Job::Adopt(AdoptStep::Inspect(members)));
    }
}

/// Rebuilds a lost status from the running leader, without stopping anything.
fn rebuild_from_leader(draft: &mut Draft<'_>, cluster_id: &str) {
    let Some(leader) = draft.leader else {
        draft.wait(Waiting::LostStatusWithoutLeader);
        let pods = draft.observed.present_pods();
        for pod in pods.filter(|pod| pod.phase == PodPhase::Ended) {
            healing::delete_terminated(draft, pod);
        }
        return objects::plan(draft, cluster_id);
    };
    let voters = leader.voters().iter().copied();
    draft.set_identity(cluster_id, voters.collect(), true);
    draft.record_membership();
}

/// Returns the pods and PVCs of a previous cluster with this name that are still being deleted.
fn earlier_objects(draft: &Draft<'_>) -> Vec<String> {
    let pods = draft.observed.pods.values();
    let pods = pods.filter(|pod| pod.owner == Owner::Other);
    let volumes = draft.observed.volumes.values();
    let volumes =
        volumes.filter(|it| it.owner == Owner::Other || it.lifecycle == Lifecycle::Deleting);
    let volumes = volumes.map(|volume| format!("PVC {}", volume.name));
    let pods = pods.map(|pod| format!("pod {}", pod.name));
    pods.chain(volumes).collect()
}
