//! Finds the TaskStoreRestore of the running in-place restore, and updates its status.

use crds::conditions::shortened;
use crds::job::{InPlaceStep, Job};
use crds::restore::{RestorePhase, RestoreUpto};
use crds::{MemberId, TaskStoreRestoreStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::{InPlace, Life, Volume, VolumeState};

/// Returns the current step, and the TaskStoreRestore unless it was deleted or has finished.
pub fn ours<'a>(draft: &Draft<'a>) -> Option<(InPlaceStep, Option<&'a InPlace>)> {
    match draft.job()? {
        Job::RestoreInPlace(step) => Some((step.clone(), draft.observed.order_of(step.ordered()))),
        _ => None,
    }
}

/// Returns the new member's volume while it is not yet part of the store.
pub fn spare<'a>(draft: &Draft<'a>, new: MemberId) -> Option<&'a Volume> {
    let volume = draft.own_volume(new);
    volume.filter(|it| it.life == Life::Present && it.state == VolumeState::Unformatted)
}

/// Rejects restoring a serving store to the end of its own log, which could only lose data.
pub fn no_way_back(draft: &Draft<'_>, order: &InPlace) -> Option<String> {
    let wanted = order.order.as_ref()?;
    let is_to_the_end =
        wanted.source.lineage == order.identity && wanted.upto == RestoreUpto::default();
    (is_to_the_end && draft.leader.is_some()).then(|| {
        "the cluster is serving, so an in-place restore needs a recovery target: set spec.upto.time to the last good \
         time, or spec.upto.index to the status.logId.index of a backup"
            .into()
    })
}

/// Copies the cluster's waits into the restore's status.
pub fn note_waits(draft: &mut Draft<'_>, order: &InPlace, phase: RestorePhase) {
    let words: Vec<String> = draft.plan.waiting.iter().map(Waiting::words).collect();
    note(draft, order, phase, words.join("; "));
}

pub fn note(draft: &mut Draft<'_>, order: &InPlace, phase: RestorePhase, words: String) {
    let status = TaskStoreRestoreStatus {
        phase,
        message: Some(words),
        ..order.status.clone()
    };
    tell(draft, order, status);
}

pub fn tell(draft: &mut Draft<'_>, order: &InPlace, mut status: TaskStoreRestoreStatus) {
    let now = Time(draft.now);
    if status.phase != RestorePhase::Pending {
        status.started_at.get_or_insert(now.clone());
    }
    if status.phase.is_final() {
        status.completed_at = Some(now);
    }
    write(draft, order, status);
}

/// Call at most once per restore and reconcile, because the update is conditional on the observed resourceVersion.
pub fn write(draft: &mut Draft<'_>, order: &InPlace, mut status: TaskStoreRestoreStatus) {
    let words = status.message.filter(|words| !words.is_empty());
    status.message = words.map(shortened);
    let status = status.told(order.generation, draft.now);
    if status != order.status {
        draft.act(BackupAction::NoteRestore {
            name: order.name.clone(),
            version: order.version.clone(),
            status: Box::new(status),
        });
    }
}
