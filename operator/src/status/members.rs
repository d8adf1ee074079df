//! Computes `status.members`: one entry for each member that is on the roster or has a volume in use.

use std::collections::{BTreeMap, BTreeSet};

use crds::status::{MemberStatus, Role};
use crds::{MemberId, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::view::View;
use crate::plan::health::Disk;
use crate::plan::{DesiredPod, MemberRole, PodChange, is_restoring_in_place, roster};
use crate::world::{VolumeState, cluster_name, recorded};

pub fn members(view: &View<'_>) -> Vec<MemberStatus> {
    let (observed, progress) = (view.observed, &view.plan.progress);
    let roster = roster(progress, view.leader.as_ref());
    let in_use = observed.volumes.values().filter(|volume| {
        volume.state != VolumeState::Retired || observed.pod_of(volume.member).is_some()
    });
    let in_use = in_use.map(|volume| volume.member);
    let ids: BTreeSet<MemberId> = roster.keys().copied().chain(in_use).collect();
    let desired = DesiredPod::of(view.cluster, observed, view.now);
    ids.into_iter()
        .map(|id| member(view, &roster, &desired, id))
        .collect()
}

fn member(
    view: &View<'_>,
    roster: &BTreeMap<MemberId, MemberRole>,
    desired: &DesiredPod<'_>,
    id: MemberId,
) -> MemberStatus {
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
    let health = view.plan.health.member(id);
    let is_as_before = |known: &&MemberStatus| known.role == role && known.health == health.state;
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
    // A pause and hibernation restart the timer, however short they are.
    let is_watched = role != Role::Leaving && !cluster.spec.paused && !view.is_hibernated();
    let timer = health.timer.filter(|_| is_watched);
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
        health: health.state,
        catch_up: health.catch_up.clone(),
        disk_stalled: health.disk >= Disk::Stalled,
        disk_hung: health.disk == Disk::Hung,
        since: Some(since.unwrap_or(Time(view.now))),
        lost_since: timer.map(|it| Time(it.since)),
        loss_unconfirmed_since: timer.and_then(|it| it.unconfirmed_since).map(Time),
        image: image(view, desired, id, before),
        version: version.or_else(|| before?.version.clone()),
    }
}

/// Returns the image that the member's pod returns with. One that has never started may be the reason for deleting the
/// pod. An outdated pod is recreated as part of its rolling update, which takes the default image.
fn image(
    view: &View<'_>,
    desired: &DesiredPod<'_>,
    id: MemberId,
    before: Option<&MemberStatus>,
) -> Option<String> {
    let is_outdated = |pod| {
        matches!(
            desired.change(pod),
            Some(PodChange::Template | PodChange::Image)
        )
    };
    match view.observed.present_pod(id) {
        _ if view.cluster.spec.image.is_some() => None,
        Some(pod) if is_outdated(pod) => None,
        Some(pod) if pod.runs() && pod.started_image == pod.image => Some(pod.image.clone()),
        _ => before?.image.clone(),
    }
}
