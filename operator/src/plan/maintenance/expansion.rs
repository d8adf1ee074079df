//! Expands PVCs online to the size in the spec, or the one that autoscaling wants. Not every storage class supports
//! this, so a rejected request is retried only occasionally.

use crds::job::{Job, RestoreStep};
use crds::quantity;
use jiff::SignedDuration;

use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::remedy::Expansion;
use crate::plan::waiting::{Advice, Waiting};
use crate::world::Volume;

const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>) {
    for member in draft.roster().into_keys() {
        let volume = draft.own_volume(member).filter(|it| it.is_in_use());
        if let Some((volume, expansion)) = volume.zip(draft.remedies(member).expand) {
            expand(draft, volume, expansion);
        }
    }
}

fn expand(draft: &mut Draft<'_>, volume: &Volume, expansion: Expansion) {
    let (size, membership) = (draft.desired.storage, &draft.plan.progress.membership);
    let advice = match (draft.job(), membership.as_ref().map(|it| it.voters.len())) {
        (Some(Job::Restore(RestoreStep::Fill(_))), _) => Advice::RestoreAgain,
        (_, Some(3..)) => Advice::Successors,
        _ => Advice::ScaleOut,
    };
    match expansion {
        Expansion::Rejected(rejected) if !draft.is_due_at(rejected.at + RETRY_AFTER) => {
            // Autoscaling replaces the member instead.
            if !size.is_automatic() {
                draft.wait_for(volume.member, |members| Waiting::ExpansionRejected {
                    members,
                    message: rejected.message.clone(),
                    advice,
                });
            }
        }
        Expansion::Due | Expansion::Rejected(_) => {
            let wanted = quantity::of_bytes(size.wanted()).0;
            draft.act(VolumeAction::Expand(volume.seen(), wanted));
            // No watch reports a rejection, so requeue immediately to check for one.
            draft.wake_at(draft.now);
        }
        Expansion::Pending(fails_at) => {
            fails_at.into_iter().for_each(|at| draft.wake_at(at));
            draft.wait_for(volume.member, |members| {
                Waiting::VolumesExpanding(members, volume.expansion.message.clone())
            });
        }
        Expansion::Failed(_) if size.is_automatic() => {}
        Expansion::Failed(why) => draft.wait_for(volume.member, |members| {
            Waiting::ExpansionFailed(members, why.clone())
        }),
    }
}
