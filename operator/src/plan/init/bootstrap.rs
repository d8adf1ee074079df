//! Bootstraps a new store: formats the founders' volumes, then calls `initialize` with the founders recorded in status,
//! so that a retry uses the same set.

use crds::MemberId;
use crds::job::{BootstrapStep, Job};

use crate::actions::{MemberAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::maintenance::access;
use crate::plan::search;
use crate::plan::waiting::Waiting;
use crate::world::{Phase, VolumeState};

pub fn plan(draft: &mut Draft<'_>) {
    let (identity, observed) = (draft.identity, draft.observed);
    if identity.initialized {
        return end(draft);
    }
    let founders = &identity.founders;
    let mut reports = founders.iter().filter_map(|it| observed.report_of(*it));
    if reports.any(|report| report.initialized) {
        draft.set_identity(&identity.cluster_id, founders.clone(), true);
        return draft.wait(Waiting::Initialized);
    }
    // If a founder has just been replaced, these are no longer the members to initialize.
    if draft.plan.progress.identity.as_ref() == Some(identity)
        && format_volumes(draft, founders)
        && let Some(first) = founders.first()
        && search::record_store(draft, *first)
    {
        draft.step(Job::Bootstrap(BootstrapStep::Initialize(founders.clone())));
        access::begin(draft, founders);
        draft.act(MemberAction::Initialize {
            on: *first,
            voters: founders.clone(),
        });
    }
}

/// Completes a bootstrap, adoption, recovery or restore once there is a leader outside joint consensus.
fn end(draft: &mut Draft<'_>) {
    use Job::{Adopt, Bootstrap, Recover, RecoverClaims, Restore};
    let Some(Bootstrap(_) | Adopt(_) | Recover(_) | RecoverClaims(_) | Restore(_)) = draft.job()
    else {
        return;
    };
    match draft.leader {
        Some(leader) if !leader.raft.membership.is_joint() => {
            draft.plan.progress.recovery = None;
            draft.finish();
        }
        _ => draft.wait(Waiting::Leader),
    }
}

/// Formats and labels blank volumes. Returns true once all are labelled and every member currently reports its volume
/// as formatted and intact.
pub fn format_volumes(draft: &mut Draft<'_>, members: &[MemberId]) -> bool {
    let (mut all, mut unreported) = (true, Vec::new());
    for member in members {
        all &= format_volume(draft, *member, &mut unreported);
    }
    if !unreported.is_empty() {
        draft.wait(Waiting::Reports(unreported));
    }
    all
}

fn format_volume(draft: &mut Draft<'_>, member: MemberId, unreported: &mut Vec<MemberId>) -> bool {
    let observed = draft.observed;
    let Some(volume) = observed.volume_of(member) else {
        return false;
    };
    let Some(report) = observed.report_of(member) else {
        unreported.push(member);
        return false;
    };
    let is_labelled = volume.state != VolumeState::Unformatted;
    match report.phase {
        // `healing` reports this volume as lost.
        _ if !draft.is_original(volume) => {}
        Phase::Starting => unreported.push(member),
        // The member may have voted once its PVC is labelled or `initialize` may have been called, so a blank disk
        // means data loss.
        Phase::Blank if is_labelled || draft.is_initializing() => {
            draft.wait(Waiting::VolumeLost(member));
        }
        Phase::Blank => draft.act(MemberAction::Format {
            member,
            volume_uid: volume.uid.clone(),
        }),
        Phase::Damaged => draft.wait(Waiting::Damaged(member, report.damage.clone())),
        Phase::Empty | Phase::Recovering | Phase::Serving if report.volume_uid == volume.uid => {
            if !is_labelled {
                draft.act(VolumeAction::MarkFormatted(volume.seen()));
            }
            return is_labelled;
        }
        _ => {}
    }
    false
}
