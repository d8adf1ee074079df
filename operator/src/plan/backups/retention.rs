//! Applies the retention policy. A member deletes expired backups from the bucket first, and their objects are deleted
//! afterwards. The reverse order would leave backups that nobody can find.

use std::cmp::Reverse;

use crds::backup::BackupPhase;
use crds::names;
use crds::status::DrillOutcome;
use jiff::SignedDuration;

use super::scope::{BackupScope, retry};
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{Attempts, Backup, PruneResult, Reply, Request, Subject};
use crate::world::{Lifecycle, cluster_name};

/// Failed scheduled backups that are kept for troubleshooting.
const FAILED_KEPT: usize = 3;
/// Poll interval while a restore in another namespace blocks pruning. Its end does not trigger this cluster.
const RESTORE_POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// Retry interval while a restore in another Kubernetes cluster blocks pruning. Only the bucket knows about it.
const POSTPONED_RETRY: SignedDuration = SignedDuration::from_hours(1);

/// Prunes after each backup, after a change of the policy, and once after the operator starts.
pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let here = scope.completed(draft.observed);
    if here.is_empty() || !draft.observed.backups.open().is_empty() {
        return;
    }
    let request = draft.requests().prune.as_ref();
    let Some(request) = request.filter(|request| covers(request, scope, &here)) else {
        return send(draft, scope, &here, Attempts::default());
    };
    match &request.reply {
        Reply::Pending => {}
        Reply::Received(pruned) => {
            // If nothing was kept, somebody has emptied the bucket. Keep the objects, so that this gets noticed.
            let is_gone = |name: &String| {
                let is_missing = !pruned.kept.is_empty() && !pruned.kept.contains(name);
                pruned.deleted.contains(name) || is_missing
            };
            for backup in here.iter().filter(|backup| is_gone(&backup.name)) {
                delete(draft, backup);
            }
            delete_old_failures(draft, scope);
            if pruned.is_postponed && draft.is_due_at(request.sent_at + POSTPONED_RETRY) {
                send(draft, scope, &here, Attempts::default());
            }
        }
        Reply::Failed(failure) => {
            if let Some(attempts) = retry(draft, request, failure) {
                send(draft, scope, &here, attempts);
            }
        }
    }
}

/// Whether a request used the current policy and knew all backups that are complete now. This compares UIDs, because
/// timestamps have only whole seconds.
fn covers(request: &Request<PruneResult>, scope: &BackupScope<'_>, here: &[&Backup]) -> bool {
    let Subject::Prune {
        location,
        keep,
        known,
    } = &request.call.subject
    else {
        return false;
    };
    let is_as_before = *location == scope.location && *keep == scope.policy.keep;
    is_as_before && here.iter().all(|backup| known.contains(&backup.uid))
}

fn send(draft: &mut Draft<'_>, scope: &BackupScope<'_>, here: &[&Backup], attempts: Attempts) {
    if draft.observed.restore_test.is_some() {
        // Pruning could delete what the restore test reads. Its end triggers a reconcile.
        return;
    }
    if draft.observed.backups.is_any_in_use {
        return draft.wake_at(draft.now + RESTORE_POLL_INTERVAL);
    }
    let progress = draft.plan.backup();
    let last = progress.last_drill.as_ref();
    if last.is_some_and(|last| last.outcome == DrillOutcome::Failed) {
        // After a failed restore test it is unknown which backups are good, so keep all until the next one.
        return;
    }
    let mut in_use = draft.observed.backups.in_use.clone();
    in_use.extend(progress.last_verified_backup);
    let subject = Subject::Prune {
        location: scope.location.clone(),
        keep: scope.policy.keep.clone(),
        known: here.iter().map(|backup| backup.uid.clone()).collect(),
    };
    if let Some(call) = scope.assign(draft, subject, attempts) {
        draft.act(BackupAction::Prune(call, in_use));
    }
}

fn delete(draft: &mut Draft<'_>, backup: &Backup) {
    let (name, uid) = (backup.name.clone(), backup.uid.clone());
    if backup.lifecycle == Lifecycle::Present {
        draft.act(BackupAction::Delete { name, uid });
    }
}

fn delete_old_failures(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let (cluster, incarnation) = (cluster_name(draft.cluster), scope.lineage.incarnation);
    let scheduled_at = |backup: &Backup| names::scheduled_at(cluster, incarnation, &backup.name);
    let mut failed: Vec<&Backup> = draft.observed.backups.objects.values().collect();
    failed.retain(|backup| {
        let has_failed = backup.status.phase == BackupPhase::Failed;
        has_failed && backup.lifecycle == Lifecycle::Present && scheduled_at(backup).is_some()
    });
    failed.sort_by_key(|backup| Reverse(scheduled_at(backup)));
    for backup in failed.into_iter().skip(FAILED_KEPT) {
        delete(draft, backup);
    }
}
