//! Deletes backups that need not be kept: first a member deletes them in the bucket, and then their objects go. The
//! other order would leave backups that people cannot find.

use std::cmp::Reverse;

use crds::backup::BackupPhase;
use crds::names;
use crds::status::DrillOutcome;
use jiff::SignedDuration;

use crate::actions::BackupAction;
use crate::jobs::backups::scope::{Scope, retry};
use crate::jobs::draft::Draft;
use crate::world::backups::{About, Backup, Heard, Order, Pruned, Tries};
use crate::world::{Life, cluster_name};

/// Number of failed runs of a schedule that are kept for people to read.
const FAILED_KEPT: usize = 3;
/// Interval between two looks at a restore elsewhere, because no watch reports its end.
const RESTORE_LOOK: SignedDuration = SignedDuration::from_mins(5);
/// Interval between two prunes during a restore in another Kubernetes, which only the bucket knows of.
const PUT_OFF: SignedDuration = SignedDuration::from_hours(1);

/// Orders a prune after each backup, after a change of the retention, and once in the life of an operator.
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
            // An empty list of kept backups means that somebody has emptied the bucket. Then the objects stay, so that
            // people notice it.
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

/// Whether an order was given with these settings and knew every backup that is complete now. Its answer says nothing
/// about later backups. Timestamps cannot tell which backups are later, because Kubernetes stores whole seconds.
fn covers(order: &Order<Pruned>, scope: &Scope<'_>, here: &[&Backup]) -> bool {
    let About::Prune { place, keep, known } = &order.ask.about else {
        return false;
    };
    let is_as_before = *place == scope.place && *keep == scope.policy.keep;
    is_as_before && here.iter().all(|backup| known.contains(&backup.uid))
}

fn ask(draft: &mut Draft<'_>, scope: &Scope<'_>, here: &[&Backup], tries: Tries) {
    if draft.observed.drill.is_some() {
        // The drill reads backups that a prune might delete. Its end wakes us.
        return;
    }
    if draft.observed.backups.is_any_in_use {
        return draft.wake_at(draft.now + RESTORE_LOOK);
    }
    let progress = draft.plan.backup();
    let last = progress.last_drill.as_ref();
    if last.is_some_and(|last| last.outcome == DrillOutcome::Failed) {
        // After a failed drill, it is unknown which backups are still good. The end of the next drill wakes us.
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
