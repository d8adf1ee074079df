//! Recovery from quorum loss. It can lose data, so it needs the user's acknowledgement.
//!
//! ```text
//! no leader, no quorum         ─▶ offer: survivors, loss, nonce     the nonce identifies exactly these survivors
//! spec.recovery.acknowledge    ─▶ StopMembers ▶ Rewrite ▶ Start     then a normal scale-out
//! ```
//!
//! The new incarnation is higher than any seen in the cluster or found in the bucket.
//!
//! Until the first pod is deleted, a new leader, another survivor or a changed log invalidates the nonce. The new
//! incarnation is recorded once all old pods are gone, or the user has accepted that this cannot be confirmed. From
//! then on, old members get no pods and their PVCs are retired.

pub mod incarnation;
pub mod survivors;

use crds::MemberId;
use crds::job::{ClaimsStep, Job, RecoverStep, RecoveryTarget};
use crds::status::Survivor;

use crate::actions::{DeleteReason, MemberAction, PodAction, VolumeAction};
use crate::plan::backups::destination;
use crate::plan::draft::Draft;
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::{Phase, StartMode, Volume};
use incarnation::{record_incarnation, retire_others, stop_inspections, stop_old_pods};
use survivors::{Assessment, OFFER_AFTER, assess, positions};

/// Takes the next step of a recovery, or offers one. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    match draft.job().cloned() {
        Some(Job::Recover(RecoverStep::StopMembers(heir))) => stop(draft, heir),
        Some(Job::Recover(RecoverStep::Rewrite(heir))) => {
            // A stale operator may have recreated an old pod.
            if stop_old_pods(draft, heir.new, heir.source, DeleteReason::QuorumLost)
                && rewrite(draft, heir, StartMode::Rewrite { from: heir.source }, None)
            {
                draft.step(Job::Recover(RecoverStep::Start(heir)));
            }
        }
        Some(Job::RecoverClaims(ClaimsStep::Rewrite(heir))) => {
            let is_earlier = |member: MemberId| member.incarnation() < heir.new.incarnation();
            if stop_inspections(draft, is_earlier)
                && rewrite(draft, heir, StartMode::RewriteAny, Some(heir.new))
            {
                draft.step(Job::RecoverClaims(ClaimsStep::Start(heir)));
            }
        }
        Some(Job::Recover(RecoverStep::Start(_)) | Job::RecoverClaims(ClaimsStep::Start(_))) => {
            return false;
        }
        _ => return offer(draft),
    }
    true
}

/// Offers a recovery, and starts it once the user has acknowledged exactly this offer.
fn offer(draft: &mut Draft<'_>) -> bool {
    let offer = match assess(draft) {
        Assessment::Quorate => {
            draft.plan.progress.recovery = None;
            return false;
        }
        // The last offer stays until a survivor or a leader reports.
        Assessment::NoReports => return false,
        Assessment::Lost(offer) => offer,
    };
    draft.plan.progress.recovery = Some(offer.clone());
    let (Some(nonce), Some(source)) = (offer.nonce, offer.source) else {
        draft.is_due_at(offer.since.0 + OFFER_AFTER);
        return false;
    };
    let given = draft.cluster.spec.recovery.acknowledge.clone();
    if given.as_ref() != Some(&nonce) {
        draft.wait(Waiting::Acknowledgement(source, nonce, given));
        return false;
    }
    let Some(taken) = destination::incarnation_max(draft, source, &nonce) else {
        draft.wait(Waiting::Incarnations(source));
        return false;
    };
    let new = draft.next_member(draft.identity.incarnation.max(taken));
    draft.begin(Job::Recover(RecoverStep::StopMembers(RecoveryTarget {
        new,
        source,
    })));
    true
}

/// Deletes all pods and waits until they are gone or accepted as unconfirmed.
fn stop(draft: &mut Draft<'_>, heir @ RecoveryTarget { new, source }: RecoveryTarget) {
    let observed = draft.observed;
    let given = &draft.cluster.spec.recovery.acknowledge;
    let is_there = draft.own_volume(source).is_some_and(Volume::is_in_use);
    let offer = draft.recorded.recovery.clone();
    let offer = offer.filter(|offer| offer.nonce.is_some() && offer.nonce == *given);
    let Some(offer) = offer.filter(|_| is_there && draft.leader.is_none()) else {
        return draft.finish();
    };
    let survivors = offer.survivors;
    let has_pod = |survivor: &Survivor| observed.present_pod(survivor.id).is_some();
    let is_untouched = survivors.iter().all(has_pod);
    let matches_offer = match is_untouched {
        true => matches!(assess(draft), Assessment::Lost(now) if now.nonce == offer.nonce),
        // A survivor's pod is already gone. Every member that still responds must be in the offer, with an unchanged
        // log.
        false => positions(observed, draft.identity).all(|(member, position)| {
            let shown = survivors.iter().find(|survivor| survivor.id == member);
            shown.is_some_and(|shown| shown.last_log == position.last)
        }),
    };
    if !matches_offer {
        return draft.finish();
    }
    if is_untouched {
        draft.act(MemberAction::ConfirmLoss(survivors));
    }
    if stop_old_pods(draft, new, source, DeleteReason::QuorumLost) {
        record_incarnation(draft, &draft.identity.cluster_id, new);
        draft.step(Job::Recover(RecoverStep::Rewrite(heir)));
    }
}

/// Rewrites the survivor's volume for the new sole voter. Other volumes are retired only afterwards, because until then
/// they may hold the only usable data. Returns true when done.
fn rewrite(
    draft: &mut Draft<'_>,
    heir: RecoveryTarget,
    start: StartMode,
    kept_for: Option<MemberId>,
) -> bool {
    let (observed, RecoveryTarget { new, source }) = (draft.observed, heir);
    let Some(volume) = observed.volume_of(new) else {
        match observed.volume_of(source) {
            Some(volume) => draft.act(VolumeAction::Reassign(volume.seen(), new)),
            None => draft.wait(Waiting::VolumeLost(source)),
        }
        return false;
    };
    let stop_before = draft.cluster.spec.recovery.stop_entry();
    let stop_before = stop_before.filter(|_| start == StartMode::RewriteAny);
    if let Some(pod) = observed
        .present_pod(new)
        .filter(|pod| pod.stop_before != stop_before)
    {
        draft.act(PodAction::Delete(pod.seen(), DeleteReason::StopChanged));
        return false;
    }
    healing::start(draft, new, start, MemberRole::Voter);
    match observed.report_of(new) {
        Some(report) if report.phase == Phase::Damaged => {
            let what = report.damage.clone();
            draft.wait(match stop_before {
                Some(_) => Waiting::StopRejected {
                    claim: volume.name.clone(),
                    what,
                },
                None => Waiting::Damaged(new, what),
            })
        }
        Some(report) if report.is_sole_voter(new) => {
            return retire_others(draft, new, Some(source), kept_for);
        }
        _ => draft.wait(Waiting::Rewrite(source)),
    }
    false
}
