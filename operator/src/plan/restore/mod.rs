//! Starts a new cluster from a backup, as requested by a TaskStoreRestore.
//!
//! ```text
//! Fill ─▶ Start     one volume is restored offline for a single voter; then a normal scale-out
//! ```
//!
//! The new incarnation is higher than the backup's, so that fencing tokens and revisions keep increasing. If the member
//! reports that the bucket already has that incarnation or a later one, its volume is reassigned to a member of a still
//! higher one.
//!
//! The volume stays blank until the restore completes, so an interrupted restore can start over. A cluster whose
//! TaskStoreRestore is missing waits for it and never starts empty.

mod first_member;
pub mod in_place;
pub mod recovery;
mod standby;

use crds::MemberId;
use crds::job::{Job, RestoreStep, RestoreTarget};
use crds::status::Restored;
use crds::time::RestoreUpto;
use jiff::SignedDuration;

use self::first_member::record;
use crate::actions::{DeleteReason, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::health::Disk;
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::plan::search;
use crate::plan::waiting::Waiting;
use crate::world::sizes::Resource;
use crate::world::{
    Lifecycle, Phase, Report, Restore, RestoreProgress, RestoreRequest, StartMode, VolumeState, uid,
};

const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(5);

pub fn begin(draft: &mut Draft<'_>) {
    if let Some(request) = resolved_request(draft) {
        let first = draft.next_member(request.source.lineage.incarnation);
        record(draft, uid(draft.cluster), first, None);
    }
}

/// Resumes after the status was lost, taking the identity from the PVC's labels. PVCs of a previous cluster with this
/// name are ignored.
pub fn resume(draft: &mut Draft<'_>, cluster_id: &str, first: MemberId) {
    let is_own = uid(draft.cluster) == cluster_id;
    let is_above = match &draft.observed.restore {
        Some(Restore::Resolved(request)) => {
            first.incarnation() > request.source.lineage.incarnation
        }
        _ => true,
    };
    match is_own && is_above {
        true => record(draft, cluster_id, first, None),
        false => begin(draft),
    }
}

fn resolved_request<'a>(draft: &mut Draft<'a>) -> Option<&'a RestoreRequest> {
    let observed = draft.observed;
    if let Some(Restore::Resolved(request)) = &observed.restore {
        return Some(request);
    }
    let has_ended = observed.restore == Some(Restore::Ended);
    draft.wait(Waiting::RestoreRequest {
        name: draft.cluster.spec.restored_by.clone().unwrap_or_default(),
        has_ended,
    });
    if !has_ended {
        poll(draft);
    }
    None
}

pub fn poll(draft: &mut Draft<'_>) {
    draft.wake_at(draft.now + POLL_INTERVAL);
}

/// Takes the next step of a restore. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    let Some(&Job::Restore(RestoreStep::Fill(first))) = draft.job() else {
        return false;
    };
    standby::record_request(draft);
    recovery::update_destination(draft);
    let is_standby = draft.plan.progress.standby.is_some();
    if is_standby {
        standby::maintain(draft, first);
        if recovery::is_abandoned(draft) {
            draft.delete_pod(first.new, DeleteReason::Cancelled);
            return true;
        }
    }
    if is_standby || draft.desired.storage.is_automatic() {
        remove_earlier_pods(draft, first);
        if standby::has_lost_volume(draft, first.new) {
            let next = draft.next_member(first.new.incarnation());
            record(draft, &draft.identity.cluster_id, next, None);
            return true;
        }
        discard_small_volume(draft, first.new);
    }
    fill(draft, first);
    true
}

/// Removes what is left of members that lost their volumes.
fn remove_earlier_pods(draft: &mut Draft<'_>, step: RestoreTarget) {
    let pods = draft.observed.pods.values().map(|pod| pod.member);
    for earlier in pods.filter(|member| *member != step.new && Some(*member) != step.before) {
        draft.delete_certificate(earlier);
        draft.delete_pod(earlier, DeleteReason::Cancelled);
    }
}

/// Starts over on a new volume if this one cannot expand to fit the data. It holds nothing that the bucket lacks.
fn discard_small_volume(draft: &mut Draft<'_>, member: MemberId) {
    let is_blank = draft.observed.phase_of(member) == Some(Phase::Blank);
    let volume = draft
        .own_volume(member)
        .filter(|it| is_blank && it.is_in_use());
    if let Some(volume) = volume.filter(|_| draft.remedies(member).is_blocked(Resource::Storage)) {
        draft.act(VolumeAction::DeleteUnused(volume.seen()));
    }
}

fn fill(draft: &mut Draft<'_>, step: RestoreTarget) {
    let (observed, first) = (draft.observed, step.new);
    let Some(volume) = observed.volume_of(first) else {
        return match draft.recorded_volume(first) {
            None => reuse_volume(draft, step),
            Some(_) => draft.wait(Waiting::VolumeLost(first)),
        };
    };
    if !draft.is_original(volume) || volume.state == VolumeState::Retired {
        return draft.wait(Waiting::VolumeLost(first));
    }
    // An existing pod has the request in its arguments. Only a new one needs the TaskStoreRestore.
    if observed.pod_of(first).is_none() && resolved_request(draft).is_none() {
        return;
    }
    healing::start(draft, first, StartMode::Restore, MemberRole::Voter);
    let Some(report) = observed.report_of(first) else {
        return;
    };
    if report.phase == Phase::Damaged {
        return draft.wait(Waiting::Damaged(first, report.damage.clone()));
    }
    if let Some(RestoreProgress::IncarnationTaken(highest)) = report.restore_progress
        && highest >= first.incarnation()
    {
        let next = draft.next_member(highest);
        return record(draft, &draft.identity.cluster_id, next, Some(first));
    }
    if report.is_sole_voter(first) {
        record_restored(draft, report);
        match volume.state {
            VolumeState::Unformatted => draft.act(VolumeAction::MarkFormatted(volume.seen())),
            _ if draft.recorded.predecessor.is_some() && !search::record_store(draft, first) => {}
            _ => {
                draft.step(Job::Restore(RestoreStep::Start(step)));
                if draft.plan.progress.standby.take().is_some() {
                    draft.renew_deadline();
                }
            }
        }
    } else if observed.restore == Some(Restore::Ended) {
        // Delete the pod, or a restarted container could still complete a restore that was reported as failed.
        draft.delete_pod(first, DeleteReason::Cancelled);
        resolved_request(draft);
    } else if let Some(RestoreProgress::Standby(progress)) = &report.restore_progress {
        match draft.recorded.predecessor {
            Some(_) => recovery::follow(draft, first, progress),
            None => standby::follow(draft, first, progress),
        }
    } else {
        // A download that stops ends with a timeout, and is then reported as failing.
        if let Some(RestoreProgress::Reading { percent: 1.. }) = report.restore_progress
            && draft.plan.health.member(first).disk != Disk::Hung
        {
            draft.extend_deadline();
        }
        draft.wait(Waiting::Restore(first, report.restore_progress.clone()));
    }
}

/// Reassigns the previous member's blank PVC once its pod is gone, or creates a new one.
fn reuse_volume(draft: &mut Draft<'_>, RestoreTarget { new, before }: RestoreTarget) {
    let volume = before.and_then(|before| draft.observed.volume_of(before));
    let Some(volume) = volume.filter(|volume| volume.lifecycle == Lifecycle::Present) else {
        return draft.act(VolumeAction::Create(new));
    };
    if draft.observed.pod_of(volume.member).is_none() {
        return draft.act(VolumeAction::Reassign(volume.seen(), new));
    }
    draft.delete_certificate(volume.member);
    if !draft.delete_pod(volume.member, DeleteReason::Cancelled) {
        draft.wait(Waiting::Restore(new, None));
    }
}

fn record_restored(draft: &mut Draft<'_>, report: &Report) {
    if let Some(RestoreProgress::Done { restored, .. }) = &report.restore_progress {
        let upto = match &draft.observed.restore {
            Some(Restore::Resolved(request)) => request.upto.recorded(),
            _ => RestoreUpto::default(),
        };
        let standby = draft.plan.progress.standby.as_ref();
        draft.plan.progress.restored = Some(Restored {
            upto,
            namespaces: standby.and_then(|it| it.follow.namespaces.clone()),
            ..(**restored).clone()
        });
    }
}
