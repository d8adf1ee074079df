//! In-place and point-in-time restore of an existing cluster.
//!
//! ```text
//! Fill ▶ StopMembers ▶ Retire ▶ Start        then a normal scale-out
//! │      │             └ the old PVCs are kept but never used again
//! │      └ all old pods are deleted, and confirmed or accepted as gone
//! └ while the store serves, a new member restores into its own volume; then the safety backup is taken
//! ```
//!
//! A restore that cannot succeed therefore fails before the store is touched. The safety backup comes last, so that few
//! writes follow it. Once the phase is Stopping, the restore runs to completion even if its object is deleted.

pub mod cutover;
pub mod online;
mod progress;

use crds::TaskStoreRestoreStatus;
use crds::job::{InPlaceStep, InPlaceTarget, Job};
use crds::restore::RestorePhase;

use crate::plan::draft::Draft;
use crate::world::{InPlaceRestore, cluster_name};
use progress::{current, set_phase, source_error, write_status};

/// Starts the oldest pending restore if no other operation is running.
pub fn begin(draft: &mut Draft<'_>) {
    let under_way = current(draft).and_then(|(.., restore)| restore);
    let Some(next) = under_way.or(draft.observed.in_place.first()) else {
        return;
    };
    // A restore with an unresolved source reports its own wait.
    for other in &draft.observed.in_place {
        if other.uid != next.uid && other.request.is_some() {
            let message = format!("waiting for TaskStoreRestore {}", next.name);
            set_phase(draft, other, RestorePhase::Pending, message);
        }
    }
    if under_way.is_some() {
        return;
    }
    if next.status.phase == RestorePhase::Starting && is_behind(draft, next) {
        // This restore was performed, but the cluster has lost its status since.
        if draft.leader.is_some() {
            set_phase(draft, next, RestorePhase::Completed, String::new());
        }
        return;
    }
    if was_done(draft, next) {
        return report_earlier_result(draft, next);
    }
    if let Some(message) = validate(draft, next) {
        return set_phase(draft, next, RestorePhase::Failed, message);
    }
    let Some(restore) = &next.request else {
        return;
    };
    if let Some(message) = blocker(draft) {
        return set_phase(draft, next, RestorePhase::Pending, message);
    }
    let restored = restore.source.lineage.incarnation;
    draft.begin(Job::RestoreInPlace(InPlaceStep::Fill(InPlaceTarget {
        new: draft.next_member(restored.max(draft.identity.incarnation)),
        restore_uid: next.uid.clone(),
    })));
}

/// Whether the restore targets an earlier incarnation of the cluster.
fn is_behind(draft: &Draft<'_>, restore: &InPlaceRestore) -> bool {
    restore.identity.cluster_id == draft.identity.cluster_id
        && restore.identity.incarnation < draft.identity.incarnation
}

/// Whether an earlier object with this name and spec was already applied. A GitOps tool may delete and reapply it,
/// which must not roll the store back a second time.
fn was_done(draft: &Draft<'_>, restore: &InPlaceRestore) -> bool {
    let restored = draft.plan.progress.restored.as_ref();
    is_behind(draft, restore)
        && restored.is_some_and(|restored| {
            restored.restore.as_ref() == Some(&restore.name)
                && restore.spec.is_satisfied_by(restored)
        })
}

/// Reports the result of the earlier object. Its completion time was not recorded.
fn report_earlier_result(draft: &mut Draft<'_>, restore: &InPlaceRestore) {
    let (phase, message) = match draft.leader {
        Some(_) => (
            RestorePhase::Completed,
            "the cluster was already restored; to restore it again, create a new TaskStoreRestore with its current \
             identity",
        ),
        None => (
            RestorePhase::Starting,
            "waiting for the cluster to start serving",
        ),
    };
    let status = TaskStoreRestoreStatus {
        phase,
        message: Some(message.into()),
        restored: draft.plan.progress.restored.clone(),
        ..restore.status.clone()
    };
    write_status(draft, restore, status);
}

/// Returns why the restore can never succeed.
fn validate(draft: &Draft<'_>, restore: &InPlaceRestore) -> Option<String> {
    let name = cluster_name(draft.cluster);
    if restore.identity != draft.identity.lineage() {
        return Some(format!(
            "cluster.inPlace.identity does not match the current identity of cluster {name}: copy clusterId and \
             incarnation from status.identity of the TaskStoreCluster"
        ));
    }
    if let Some(successor) = &draft.recorded.successor {
        return Some(format!(
            "cluster {name} is sealed, because cluster {successor} has taken over: restore into a new cluster instead"
        ));
    }
    if let Some(message) = source_error(draft, restore) {
        return Some(message);
    }
    let lacks_destination = restore.safety_backup && draft.cluster.spec.backup.is_none();
    lacks_destination.then(|| {
        format!(
            "cluster {name} has no destination for the safety backup: set its spec.backup, or set \
             cluster.inPlace.safetyBackup to false"
        )
    })
}

fn blocker(draft: &Draft<'_>) -> Option<String> {
    if let Some(kind) = draft.job().map(Job::kind) {
        return Some(format!(
            "waiting for the cluster's {kind:?} operation to finish"
        ));
    }
    let shipping = draft.requests().shipped();
    let problem = shipping.map(|report| report.problem.as_str());
    let problem = problem.filter(|message| !message.is_empty());
    let backup = draft.plan.backup();
    // An operator that has just started has no shipping status yet.
    let is_shipped = backup.shipper.is_none() || shipping.is_some_and(|report| !report.is_starting);
    let is_behind = shipping.is_some_and(|report| !report.behind.is_zero());
    let is_unshipped = backup.unshipped_since.is_some() || !is_shipped || is_behind;
    if draft.leader.is_some() && (is_unshipped || problem.is_some()) {
        // A restore now would silently lose the writes that are not in the bucket yet.
        let says = problem.map_or(String::new(), |message| format!(" (last error: {message})"));
        return Some(format!(
            "waiting for log shipping to catch up{says}; set spec.backup.logShipping to false to restore from what \
             the bucket has now"
        ));
    }
    let is_changing = draft.is_changing();
    is_changing.then(|| "waiting for a membership change to finish".into())
}

/// Marks pending restores as waiting for the end of hibernation.
pub fn postpone(draft: &mut Draft<'_>) {
    let resolved = draft.observed.in_place.iter();
    for restore in resolved.filter(|restore| restore.request.is_some()) {
        let message = "waiting for the cluster to resume from hibernation (spec.hibernated)";
        set_phase(draft, restore, RestorePhase::Pending, message.into());
    }
}
