//! Backups: destination check, execution, schedule, retention, log shipping and restore tests.
//!
//! ```text
//!  destination ─valid─▶ execution ─▶ schedule ─▶ retention ─▶ shipping ─▶ restore_test
//! ```
//!
//! Members do the work. It changes the bucket, never the store, and is idempotent: any member can repeat a backup under
//! the same name and will find it in the bucket.

pub mod conflict;
pub mod destination;
mod execution;
mod jitter;
mod recoverable;
mod restore_test;
mod retention;
pub mod schedule;
pub mod scope;
mod shipper;
mod shipping;
pub mod takeover;

use crds::TaskStoreCluster;
use crds::job::Job;
use crds::status::BackupStatus;
use crds::validate::backup_violations;

use crate::plan::draft::Draft;
use crate::plan::reports::{BackupReadiness, Validation};
use crate::world::backups::Request;
use scope::{BackupScope, GRACE_PERIOD, failed, update_status, waiting};

pub fn plan(draft: &mut Draft<'_>) {
    let scope = BackupScope::of(draft.cluster, draft.identity);
    recoverable::note_first_backup(draft, scope.as_ref());
    let Some(scope) = scope else {
        return disable(draft);
    };
    let (invalid, is_all) = invalid(draft.cluster);
    let validation = match &invalid {
        // A running backup is still tracked, but no new one starts.
        Some(message) if is_all => Validation::Unchecked(message.clone()),
        _ => destination::plan(draft, &scope),
    };
    execution::plan(draft, &scope, &validation);
    let is_accepted = validation == Validation::Accepted;
    // An in-place restore reads backups that retention might delete, so retention and restore tests pause.
    let is_restoring = matches!(draft.job(), Some(Job::RestoreInPlace(_)));
    if is_accepted {
        schedule::plan(draft, &scope);
        conflict::plan(draft, &scope);
    }
    if is_accepted && !is_restoring {
        retention::plan(draft, &scope);
    }
    let unshipped = shipping::plan(draft, &scope, is_accepted);
    restore_test::plan(draft, &scope, is_accepted && !is_restoring);
    let verified = restore_test::verified(draft, &scope);
    let pruned = draft.requests().prune.as_ref().and_then(Request::reported);
    draft.plan.backup_ready = Some(BackupReadiness {
        invalid,
        validation,
        unshipped,
        unrecoverable: recoverable::problem(draft, &scope),
        heartbeat_problem: scope
            .shipped(draft.observed)
            .and_then(|it| it.heartbeat_problem.clone()),
        is_pruning_postponed: pruned.is_some_and(|pruned| pruned.is_postponed),
        verified,
    });
}

/// Returns the first validation error in `spec.backup`, and whether it disables all backups. An invalid schedule leaves
/// on-demand backups and log shipping working. Invalid objects exist because they can predate a rule.
fn invalid(cluster: &TaskStoreCluster) -> (Option<String>, bool) {
    let of_schedule = [
        "spec.backup.schedule",
        "spec.backup.timeZone",
        "spec.backup.jitter",
    ];
    let mut broken = backup_violations(cluster);
    broken.sort_by_key(|one| of_schedule.contains(&one.field.as_ref()));
    let Some(first) = broken.first() else {
        return (None, false);
    };
    let is_all = !of_schedule.contains(&first.field.as_ref());
    let what = match is_all {
        true => "backups are disabled",
        false => "scheduled backups are disabled",
    };
    (Some(format!("{what}: {first}")), is_all)
}

/// Winds down backups after `spec.backup` was removed.
fn disable(draft: &mut Draft<'_>) {
    shipping::stop(draft);
    restore_test::disable(draft);
    if draft.plan.backup().shipper.is_none() {
        draft.record_backup(|known| *known = BackupStatus::default());
    }
    let message = "the cluster has no backup destination (spec.backup)";
    for backup in draft.observed.backups.open() {
        let status = match draft.is_due_at(backup.created + GRACE_PERIOD) {
            true => failed(backup, message),
            false => waiting(backup, message),
        };
        update_status(draft, backup, status);
    }
}

/// Marks unfinished backups as waiting for the end of hibernation.
pub fn postpone(draft: &mut Draft<'_>) {
    for backup in draft.observed.backups.open() {
        let message = "waiting for the cluster to resume from hibernation (spec.hibernated)";
        update_status(draft, backup, waiting(backup, message));
    }
}
