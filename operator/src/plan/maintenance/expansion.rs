//! Expands PVCs online to the size in the spec, or the one that autoscaling wants. Not every storage class supports
//! this, so a rejected request is retried only occasionally.

use crds::job::{Job, RestoreStep};
use crds::quantity;
use jiff::{SignedDuration, Timestamp};

use crate::actions::VolumeAction;
use crate::plan::draft::{Draft, OPERATION_OVERDUE_AFTER};
use crate::plan::waiting::{Remedy, Waiting};
use crate::world::sizes::Resource;
use crate::world::{Rejected, Volume};

const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>) {
    let bytes = Resource::Storage.wanted(draft.cluster);
    let membership = draft.plan.progress.membership.as_ref();
    let voters = membership.map_or(0, |known| known.voters.len());
    let remedy = match (draft.job(), voters) {
        (Some(Job::Restore(RestoreStep::Fill(_))), _) => Remedy::RestoreAgain,
        (_, 3..) => Remedy::Successors,
        _ => Remedy::ScaleOut,
    };
    for member in draft.roster().into_keys() {
        let Some(volume) = draft.own_volume(member).filter(|it| it.is_in_use()) else {
            continue;
        };
        if draft.needs_another_class(member) {
            // Its replacement gets a volume of the new size.
            continue;
        }
        match (volume.requested_bytes < bytes, volume.capacity_bytes) {
            (true, Some(_)) => expand(draft, volume, bytes, remedy),
            // A PVC can only expand once it is bound, which triggers a reconcile.
            (true, None) => draft.wait_for(member, Waiting::VolumesExpanding),
            (false, Some(has)) if has < bytes && problem(draft, volume).is_none() => {
                draft.wait_for(member, Waiting::VolumesExpanding)
            }
            (false, _) => {}
        }
    }
}

fn expand(draft: &mut Draft<'_>, volume: &Volume, bytes: u64, remedy: Remedy) {
    if let Some(rejected) = rejection(draft, volume)
        && !draft.is_due_at(rejected.at + RETRY_AFTER)
    {
        // Autoscaling replaces the member instead.
        if !Resource::Storage.is_automatic(draft.cluster) {
            draft.wait_for(volume.member, |members| Waiting::ExpansionRejected {
                members,
                message: rejected.message.clone(),
                remedy,
            });
        }
        return;
    }
    draft.act(VolumeAction::Expand(
        volume.seen(),
        quantity::of_bytes(bytes).0,
    ));
    // No watch reports a rejection, so requeue immediately to check for one.
    draft.wake_at(draft.now);
}

fn rejection<'a>(draft: &Draft<'a>, volume: &Volume) -> Option<&'a Rejected<u64>> {
    let rejected = draft
        .observed
        .responses
        .rejected_expansion
        .get(&volume.member);
    rejected.filter(|it| {
        it.subject == Resource::Storage.wanted(draft.cluster) && volume.requested_bytes < it.subject
    })
}

/// Returns why a volume does not reach the size that autoscaling wants.
pub fn problem(draft: &mut Draft<'_>, volume: &Volume) -> Option<String> {
    let (cluster, storage) = (draft.cluster, Resource::Storage);
    if !storage.is_automatic(cluster) || volume.capacity_bytes? >= storage.wanted(cluster) {
        return None;
    }
    if let Some(rejected) = rejection(draft, volume) {
        return Some(rejected.message.clone());
    }
    // A volume may expand only while it is mounted.
    let began = storage.recorded(cluster).and_then(|it| it.since.as_ref());
    let since = began
        .map_or(Timestamp::UNIX_EPOCH, |it| it.0)
        .max(draft.observed.pod_of(volume.member)?.created);
    let is_late = volume.requested_bytes >= storage.wanted(cluster)
        && draft.is_due_at(since + OPERATION_OVERDUE_AFTER);
    is_late.then(|| format!("the volume has not expanded within {OPERATION_OVERDUE_AFTER:#}"))
}
