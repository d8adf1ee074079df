//! Applies the retention policy. A member deletes expired backups from the bucket first, and their objects are deleted
//! afterwards. The reverse order would leave backups that nobody can find.

use std::cmp::Reverse;

use crds::backup::BackupPhase;
use crds::names;
use crds::status::DrillOutcome;
use jiff::SignedDuration;

use crate::actions::BackupAction;
use crate::plan::backups::scope::{Scope, retry};
use crate::plan::draft::Draft;
use crate::world::backups::{About, Backup, Heard, Order, Pruned, Tries};
use crate::world::{Life, cluster_name};

/// Failed scheduled backups that are kept for troubleshooting.
const FAILED_KEPT: usize = 3;
/// Poll interval while a restore in another namespace blocks pruning. Its end does not trigger this cluster.
const RESTORE_LOOK: SignedDuration = SignedDuration::from_mins(5);
/// Retry interval while a restore in another Kubernetes cluster blocks pruning. Only the bucket knows about it.
const PUT_OFF: SignedDuration = SignedDuration::from_hours(1);

/// Prunes after each backup, after a change of the policy, and once after the operator starts.
pub fn plan(draft: &mut Draft<'_>, scope: &Scope<'_>) {
    let here = scope.here(draft.observed);
    if here.is_empty() || !draft.observed.backups.open().is_empty() {
        return;
    }
    let order = draft.orders().prune.as_ref();
    let Some(order) = order.filter(|order| covers(order, scope, &here)) else {
        return ask(draft, scope, &here, Tries::default());
    };
    match &order.heard {
        Heard::Nothing => {}
        Heard::News(pruned) => {
            // If nothing was kept, somebody has emptied the bucket. Keep the objects, so that this gets noticed.
            let is_gone = |name: &String| {
                let is_missing = !pruned.kept.is_empty() && !pruned.kept.contains(name);
                pruned.deleted.contains(name) || is_missing
            };
            for backup in here.iter().filter(|backup| is_gone(&backup.name)) {
                delete(draft, backup);
            }
            forget_failed(draft, scope);
            if pruned.is_put_off && draft.has_come(order.given + PUT_OFF) {
                ask(draft, scope, &here, Tries::default());
            }
        }
        Heard::Failed(failure) => {
            if let Some(tries) = retry(draft, order, failure) {
                ask(draft, scope, &here, tries);
            }
        }
    }
}

/// Whether a request used the current policy and knew all backups that are complete now. This compares UIDs, because
/// timestamps have only whole seconds.
fn covers(order: &Order<Pruned>, scope: &Scope<'_>, here: &[&Backup]) -> bool {
    let About::Prune { place, keep, known } = &order.ask.about else {
        return false;
    };
    let is_as_before = *place == scope.place && *keep == scope.policy.keep;
    is_as_before && here.iter().all(|backup| known.contains(&backup.uid))
}

fn ask(draft: &mut Draft<'_>, scope: &Scope<'_>, here: &[&Backup], tries: Tries) {
    if draft.observed.drill.is_some() {
        // Pruning could delete what the restore test reads. Its end triggers a reconcile.
        return;
    }
    if draft.observed.backups.is_any_in_use {
        return draft.wake_at(draft.now + RESTORE_LOOK);
    }
    let progress = draft.plan.backup();
    let last = progress.last_drill.as_ref();
    if last.is_some_and(|last| last.outcome == DrillOutcome::Failed) {
        // After a failed restore test it is unknown which backups are good, so keep all until the next one.
        return;
    }
    let mut in_use = draft.observed.backups.in_use.clone();
    in_use.extend(progress.last_verified_backup);
    let about = About::Prune {
        place: scope.place.clone(),
        keep: scope.policy.keep.clone(),
        known: here.iter().map(|backup| backup.uid.clone()).collect(),
    };
    if let Some(ask) = scope.ask(draft, about, tries) {
        draft.act(BackupAction::Prune(ask, in_use));
    }
}

fn delete(draft: &mut Draft<'_>, backup: &Backup) {
    let (name, uid) = (backup.name.clone(), backup.uid.clone());
    if backup.life == Life::Present {
        draft.act(BackupAction::Delete { name, uid });
    }
}

fn forget_failed(draft: &mut Draft<'_>, scope: &Scope<'_>) {
    let (cluster, incarnation) = (cluster_name(draft.cluster), scope.lineage.incarnation);
    let scheduled_at = |backup: &Backup| names::scheduled_at(cluster, incarnation, &backup.name);
    let mut failed: Vec<&Backup> = draft.observed.backups.objects.values().collect();
    failed.retain(|backup| {
        let has_failed = backup.status.phase == BackupPhase::Failed;
        has_failed && backup.life == Life::Present && scheduled_at(backup).is_some()
    });
    failed.sort_by_key(|backup| Reverse(scheduled_at(backup)));
    for backup in failed.into_iter().skip(FAILED_KEPT) {
        delete(draft, backup);
    }
}
