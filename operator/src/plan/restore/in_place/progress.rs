//! Finds the TaskStoreRestore of the running in-place restore, and updates its status.

use crds::conditions::truncate_message;
use crds::job::{InPlaceStep, Job};
use crds::restore::RestorePhase;
use crds::time::RestoreUpto;
use crds::{MemberId, TaskStoreRestoreStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::{InPlaceRestore, Lifecycle, Volume, VolumeState};

/// Returns the current step, and the TaskStoreRestore unless it was deleted or has finished.
pub fn current<'a>(draft: &Draft<'a>) -> Option<(InPlaceStep, Option<&'a InPlaceRestore>)> {
    match draft.job()? {
        Job::RestoreInPlace(step) => {
            Some((step.clone(), draft.observed.in_place_of(step.target())))
        }
        _ => None,
    }
}

/// Returns the new member's volume while it is not yet part of the store.
pub fn staged_volume<'a>(draft: &Draft<'a>, new: MemberId) -> Option<&'a Volume> {
    let volume = draft.own_volume(new);
    volume.filter(|it| it.lifecycle == Lifecycle::Present && it.state == VolumeState::Unformatted)
}

/// Returns why the store must not be restored from this source. The result can change while the bucket is being read.
pub fn source_error(draft: &Draft<'_>, restore: &InPlaceRestore) -> Option<String> {
    foreign_backup_error(draft, restore).or_else(|| missing_target_error(draft, restore))
}

/// Rejects another store's backups after a split: they have that store's namespaces, which would get two owners.
fn foreign_backup_error(draft: &Draft<'_>, restore: &InPlaceRestore) -> Option<String> {
    let source = &restore.request.as_ref()?.source.lineage.cluster_id;
    (draft.recorded.namespaces.is_some() && *source != draft.identity.cluster_id).then(|| {
        format!(
            "the cluster has taken part in a split, so it restores in place only from its own backups, not from those \
             of cluster {source}: restore into a new cluster instead"
        )
    })
}

/// Rejects restoring a serving store to the end of its own log, which could only lose data.
fn missing_target_error(draft: &Draft<'_>, restore: &InPlaceRestore) -> Option<String> {
    let request = restore.request.as_ref()?;
    let is_to_the_end =
        request.source.lineage == restore.identity && request.upto == RestoreUpto::default();
    (is_to_the_end && draft.leader.is_some()).then(|| {
        "the cluster is serving, so an in-place restore needs a recovery target: set spec.upto.time to the last good \
         time, or spec.upto.index to the status.logId.index of a backup"
            .into()
    })
}

/// Copies the cluster's waits into the restore's status.
pub fn report_waits(draft: &mut Draft<'_>, restore: &InPlaceRestore, phase: RestorePhase) {
    let message = Vec::from_iter(draft.plan.waiting.iter().map(|it| it.message(draft.names)));
    set_phase(draft, restore, phase, message.join("; "));
}

pub fn set_phase(
    draft: &mut Draft<'_>,
    restore: &InPlaceRestore,
    phase: RestorePhase,
    message: String,
) {
    let status = TaskStoreRestoreStatus {
        phase,
        message: Some(message),
        ..restore.status.clone()
    };
    set_status(draft, restore, status);
}

pub fn set_status(
    draft: &mut Draft<'_>,
    restore: &InPlaceRestore,
    mut status: TaskStoreRestoreStatus,
) {
    let now = Time(draft.now);
    if status.phase != RestorePhase::Pending {
        status.started_at.get_or_insert(now.clone());
    }
    if status.phase.is_final() {
        status.completed_at = Some(now);
    }
    write_status(draft, restore, status);
}

/// Call at most once per restore and reconcile, because the update is conditional on the observed resourceVersion.
pub fn write_status(
    draft: &mut Draft<'_>,
    restore: &InPlaceRestore,
    mut status: TaskStoreRestoreStatus,
) {
    let message = status.message.filter(|message| !message.is_empty());
    status.message = message.map(truncate_message);
    let status = status.with_conditions(restore.generation, draft.now);
    if status != restore.status {
        draft.act(BackupAction::UpdateRestoreStatus {
            name: restore.name.clone(),
            version: restore.version.clone(),
            status: Box::new(status),
        });
    }
}
