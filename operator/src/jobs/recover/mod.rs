//! Recovers from the loss of a majority of voters, and only with the user's consent.
//!
//! ```text
//! no leader, no quorum answers ─▶ offer: survivors, loss, nonce     the nonce stands for exactly these survivors
//! spec.recovery.acknowledge    ─▶ StopMembers ▶ Rewrite ▶ Start     then an ordinary scale-out
//! ```
//!
//! The new incarnation is above all that are seen here, and above those that a survivor finds in the bucket.
//!
//! Until the first pod is deleted, the nonce becomes void if there is a leader, another survivor or another
//! end of a log. The new incarnation is recorded once every pod of the lost one is gone, or once the user has
//! accepted that nobody can confirm this. From then on no member of the lost incarnation gets a pod, and their
//! volumes are retired.

pub mod incarnation;
pub mod survivors;

use crds::MemberId;
use crds::status::OperationKind;

use crate::actions::{MemberAction, PodEnd, VolumeAction};
use crate::jobs::backups::destination;
use crate::jobs::care::healing;
use crate::jobs::draft::Draft;
use crate::jobs::recover::incarnation::{are_gone, raise, retire_others};
use crate::jobs::recover::survivors::{Assessed, OFFER_AFTER, assess, reaches};
use crate::jobs::roster::Seat;
use crate::jobs::steps::{RecoverStep, Steps};
use crate::jobs::waiting::Waiting;
use crate::world::{Life, Phase, Start};

/// Takes the next step of a recovery, or offers one. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    let operation = draft.operation().cloned();
    let Some(operation) = operation.filter(|known| RecoverStep::KINDS.contains(&known.kind)) else {
        return offer(draft);
    };
    let (Some(new), Some(source)) = (operation.members.first().copied(), operation.replaces) else {
        draft.finish();
        return true;
    };
    match RecoverStep::of(&operation) {
        Some(RecoverStep::StopMembers) => stop(draft, new, source),
        Some(RecoverStep::Rewrite) => rewrite(draft, new, source),
        Some(RecoverStep::Start) | None => return false,
    }
    true
}

/// Offers a recovery from what is left, and begins it once the user has acknowledged exactly this offer.
fn offer(draft: &mut Draft<'_>) -> bool {
    let offer = match assess(draft) {
        Assessed::Quorate => {
            draft.plan.progress.recovery = None;
            return false;
        }
        // The last offer stays until a survivor or a leader reports.
        Assessed::Unheard => return false,
        Assessed::Lost(offer) => offer,
    };
    draft.plan.progress.recovery = Some(offer.clone());
    let (Some(nonce), Some(source)) = (offer.nonce, offer.source) else {
        draft.has_come(offer.since.0 + OFFER_AFTER);
        return false;
    };
    let given = draft.cluster.spec.recovery.acknowledge.clone();
    if given.as_ref() != Some(&nonce) {
        draft.wait(Waiting::Acknowledgement {
            source,
            nonce,
            void: given,
        });
        return false;
    }
    let Some(taken) = destination::incarnation_max(draft, source, &nonce) else {
        draft.wait(Waiting::Incarnations(source));
        return false;
    };
    let new = draft.next_member(draft.identity.incarnation.max(taken));
    let operation = draft.begin(OperationKind::Recover, RecoverStep::StopMembers, vec![new]);
    operation.replaces = Some(source);
    true
}

/// Deletes every pod, and waits until all are gone or the user has accepted that nobody can confirm it.
fn stop(draft: &mut Draft<'_>, new: MemberId, source: MemberId) {
    let observed = draft.observed;
    let given = &draft.cluster.spec.recovery.acknowledge;
    let volume = observed.volume_of(source);
    let is_there = volume.is_some_and(|volume| draft.is_the_one(volume) && volume.is_in_use());
    let offer = draft.recorded.recovery.clone();
    let offer = offer.filter(|offer| offer.nonce.is_some() && offer.nonce == *given);
    let Some(offer) = offer.filter(|_| is_there && draft.leader.is_none()) else {
        return draft.finish();
    };
    let survivors = offer.survivors;
    let is_untouched = survivors.iter().all(|survivor| {
        let pod = observed.pod_of(survivor.id);
        pod.is_some_and(|pod| pod.life == Life::Present)
    });
    let is_as_shown = match is_untouched {
        true => matches!(assess(draft), Assessed::Lost(now) if now.nonce == offer.nonce),
        // Once a survivor's pod is gone, every member that still answers must be in the offer, with the same
        // end of its log.
        false => reaches(observed, draft.identity).all(|(member, reach)| {
            let shown = survivors.iter().find(|survivor| survivor.id == member);
            shown.is_some_and(|shown| shown.last_log == reach.last)
        }),
    };
    if !is_as_shown {
        return draft.finish();
    }
    if is_untouched {
        draft.act(MemberAction::ConfirmLoss(survivors));
    }
    if are_gone(draft, new, source, PodEnd::MajorityLost) {
        raise(draft, &draft.identity.cluster_id, new);
        draft.step(RecoverStep::Rewrite);
    }
}

/// Turns the survivor's volume into that of the only voter. All other volumes are retired only after that,
/// because until then they may hold the only data left.
fn rewrite(draft: &mut Draft<'_>, new: MemberId, source: MemberId) {
    let observed = draft.observed;
    let (is_free, start, kept_for) = if draft.is_operation(OperationKind::RecoverClaims) {
        let is_earlier = |member: MemberId| member.incarnation() < new.incarnation();
        let are_read = incarnation::are_read(draft, is_earlier);
        (are_read, Start::RewriteAny, Some(new))
    } else {
        // Another operator may have created an old pod again, because it acted late.
        let are_gone = are_gone(draft, new, source, PodEnd::MajorityLost);
        (are_gone, Start::Rewrite { from: source }, None)
    };
    if !is_free {
        return;
    }
    if observed.volume_of(new).is_none() {
        match observed.volume_of(source) {
            Some(volume) => draft.act(VolumeAction::Hand(volume.seen(), new)),
            None => draft.wait(Waiting::VolumeLost(source)),
        }
        return;
    }
    healing::certificate(draft, new);
    healing::pod(draft, new, start, Seat::Voter);
    match observed.report_of(new) {
        Some(report) if report.phase == Phase::Damaged => {
            draft.wait(Waiting::Damaged(new, report.damage.clone()))
        }
        Some(report) if report.begins_alone(new) => {
            if retire_others(draft, new, kept_for) {
                draft.step(RecoverStep::Start);
            }
        }
        _ => draft.wait(Waiting::Rewrite(source)),
    }
}
