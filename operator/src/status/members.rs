//! Computes `status.members`: one entry for each member that is on the roster or has a volume in use.

use std::collections::{BTreeMap, BTreeSet};

use crds::status::{Health, MemberStatus, Role};
use crds::{MemberId, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::view::View;
use crate::plan::{MemberRole, is_restoring_in_place, loss, roster};
use crate::world::{Phase, VolumeState, cluster_name, recorded};

pub fn members(view: &View<'_>) -> Vec<MemberStatus> {
    let (observed, progress) = (view.observed, &view.plan.progress);
    let roster = roster(progress, view.leader.as_ref());
    let in_use = observed.volumes.values().filter(|volume| {
        volume.state != VolumeState::Retired || observed.pod_of(volume.member).is_some()
    });
    let in_use = in_use.map(|volume| volume.member);
    let ids: BTreeSet<MemberId> = roster.keys().copied().chain(in_use).collect();
    ids.into_iter()
        .map(|id| member(view, &roster, id))
        .collect()
}

fn member(view: &View<'_>, roster: &BTreeMap<MemberId, MemberRole>, id: MemberId) -> MemberStatus {
    let (cluster, observed, progress) = (view.cluster, view.observed, &view.plan.progress);
    let mut old = recorded(cluster).members.iter();
    let before = old.find(|known| known.id == id);
    let role = match roster.get(&id) {
        Some(MemberRole::Voter) => Role::Voter,
        Some(MemberRole::Learner) => Role::Learner,
        Some(MemberRole::Joining) => Role::Joining,
        None if is_restoring_in_place(progress, id) => Role::Joining,
        None => Role::Leaving,
    };
    let health = health(view, id, before);
    let is_as_before = |known: &&MemberStatus| known.role == role && known.health == health;
    let since = before.filter(is_as_before);
    let since = since.and_then(|known| known.since.clone());
    // The first PVC UID is kept for good, to detect a recreated PVC. Until the identity is recorded, the PVC may belong
    // to another store.
    let volume = progress.identity.as_ref().and(observed.volume_of(id));
    // A pod that a backup tool restored knows the original PVC better than a status that was rebuilt afterwards.
    let restored = observed.present_pod(id);
    let restored = restored.filter(|pod| view.is_initialized() && observed.is_restored(pod));
    let known_volume = restored.map(|pod| pod.volume_uid.clone());
    let known_volume = known_volume.or_else(|| before?.pvc_uid.clone());
    // The timer restarts after a failover, an operator restart or a pause.
    let leader = view.leader;
    let leader = leader.filter(|_| role != Role::Leaving && !cluster.spec.paused);
    let lost_since = leader.and_then(|it| loss::since(observed, &it, id, before, view.now));
    // Keep the last node while the pod is recreated, because the volume may be pinned there.
    let pod = observed.pod_of(id);
    let (node, zone) = pod.map_or((None, None), |pod| (pod.node.clone(), pod.zone.clone()));
    let report = observed.members.get(&id).and_then(|it| it.report.as_ref());
    let version = report.map(|report| report.version.clone());
    let version = version.filter(|version| !version.is_empty());
    MemberStatus {
        id,
        pod: names::pod(cluster_name(cluster), id),
        pvc_uid: known_volume.or(volume.map(|volume| volume.uid.clone())),
        node: node.or_else(|| before?.node.clone()),
        zone: zone.or_else(|| before?.zone.clone()),
        role,
        health,
        catch_up: view
            .leader
            .and_then(|it| it.raft.catching_up.get(&id).cloned()),
        disk_stalled: observed.is_disk_stalled(id),
        since: Some(since.unwrap_or(Time(view.now))),
        lost_since: lost_since.map(Time),
        version: version.or_else(|| before?.version.clone()),
    }
}

/// Precedence: the member's report of an unusable or blank volume, the leader's report, the member's phase.
fn health(view: &View<'_>, id: MemberId, before: Option<&MemberStatus>) -> Health {
    let volume = view.observed.volume_of(id).map(|volume| volume.state);
    let by_leader = view.leader.and_then(|it| it.steady_health(id, before));
    match (view.observed.phase_of(id), by_leader) {
        (Some(Phase::Damaged), _) => Health::Damaged,
        (Some(Phase::TooOld { .. }), _) => Health::TooOld,
        (Some(Phase::Blank), _) if volume == Some(VolumeState::Formatted) => Health::Blank,
        (Some(Phase::Blank), _) => Health::Starting,
        (_, Some(health)) => health,
        (Some(Phase::Starting | Phase::Empty | Phase::Recovering), None) => Health::Starting,
        // A leader election must not flip the health of a serving member.
        (Some(Phase::Serving), None) => before.map_or(Health::Starting, |known| known.health),
        (_, None) => Health::Unknown,
    }
}
