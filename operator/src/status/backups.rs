//! Computes `status.backup` from what the plan records, the completed backups and the log shipping.

use crds::backup::TaskStoreBackupStatus;
use crds::status::{BackupStatus, LogGap};
use crds::{BackupPolicy, Reason, TaskStoreCluster};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::gaps;
use crate::plan::Plan;
use crate::plan::backups::scope::BackupScope;
use crate::plan::reports::{BackupReadiness, Condition, Validation, no, unknown, yes};
use crate::world::backups::Request;
use crate::world::{Observed, recorded};

pub fn next(cluster: &TaskStoreCluster, observed: &Observed, plan: &Plan) -> Option<BackupStatus> {
    let progress = plan.backup();
    let Some(policy) = &cluster.spec.backup else {
        // The shipper stays in status until it has been stopped.
        let shipper = progress.shipper?;
        return Some(BackupStatus {
            shipper: Some(shipper),
            ..BackupStatus::default()
        });
    };
    let old = recorded(cluster).backup.clone();
    // Gaps are kept when the destination changes. The first backup at the new destination is newer than all
    // of them, which removes them.
    let known = old.as_ref().map_or(Vec::new(), |old| old.gaps.clone());
    // Drop what was recorded for another destination.
    let accepted = progress.accepted.as_ref();
    let old = old.filter(|old| accepted.is_none() || old.accepted.as_ref() == accepted);
    let old = old.unwrap_or_default();
    let identity = plan.progress.identity.as_ref();
    let scope = identity.and_then(|identity| BackupScope::of(cluster, identity));
    let here = scope.iter().flat_map(|scope| scope.completed(observed));
    let completed: Vec<_> = here.map(|backup| &backup.status).collect();
    let taken = completed.iter().filter_map(|one| one.taken_at.clone());
    // Ignore shipping to a previous destination.
    let shipping = observed.backups.requests.shipping.as_ref();
    let shipping = shipping.filter(|request| accepted.is_none_or(|here| request.is_to(here)));
    let shipping = shipping.and_then(Request::reported);
    let shipped = shipping.and_then(|report| report.to).map(Time);
    // Without a TaskStoreBackup, log shipping writes its own base backup, and the log starts there.
    let shipped_from = shipping.and_then(|report| report.from).map(Time);
    // The times just before a backup can be restored only once the log has reached it.
    let shipped_index = shipping.map_or(0, |report| report.to_index);
    let reached = completed.iter().filter(|one| {
        !policy.log_shipping || one.log_id.is_some_and(|last| last.index <= shipped_index)
    });
    let reached = reached.filter_map(|one| one.taken_at.clone()).max();
    // A base backup counts like any other. The end of the log is rounded down and reported late, so it can precede it.
    let restorable = reached.max(shipped).max(shipped_from.clone());
    // A backup that completes late may precede the log, so only a search for gaps moves the start back.
    let searched_from = shipping.and_then(|report| report.oldest_backup).map(Time);
    let searched_from = searched_from.or(old.recoverable_from.clone());
    let recoverable_from = taken.min().or(old.recoverable_from).or(shipped_from);
    let recoverable_from = recoverable_from.max(searched_from.filter(|_| policy.log_shipping));
    let reported = shipping.into_iter().flat_map(|report| report.gaps.clone());
    let known = gaps::next(known, reported, None);
    let found_by_test = || {
        let result = progress.last_drill.as_ref();
        let result = result.filter(|result| policy.log_shipping && result.gap.is_some())?;
        let restored = result.restorable.as_ref()?;
        let newest = &observed.backups.objects.get(&restored.backup)?.status;
        // If there is no log behind the newest backup either, the log is only late.
        let is_late = restored.log_id <= newest.log_id?;
        unreported_gap(newest, &completed, &known).filter(|_| !is_late)
    };
    let gap = found_by_test();
    let success = completed.iter().filter_map(|one| one.completed_at.clone());
    Some(BackupStatus {
        last_success: success.max().or(old.last_success),
        recoverable_to: restorable
            .max(old.recoverable_to)
            .max(recoverable_from.clone()),
        gaps: gaps::next(known, gap, recoverable_from.as_ref()),
        recoverable_from,
        ..progress.clone()
    })
}

/// Returns the period between the two newest backups, unless a known gap overlaps it. This is for a restore test that
/// found the log between them incomplete although no gap was reported: an object is missing from the bucket.
fn unreported_gap(
    newest: &TaskStoreBackupStatus,
    completed: &[&TaskStoreBackupStatus],
    known: &[LogGap],
) -> Option<(Timestamp, Timestamp)> {
    let before = completed.iter().filter(|it| it.log_id < newest.log_id);
    let before = before.max_by_key(|backup| backup.log_id)?;
    let (from, to) = (before.taken_at.as_ref()?, newest.taken_at.as_ref()?);
    let is_known = known.iter().any(|gap| gap.from < *to && *from < gap.to);
    (!is_known).then_some((from.0, to.0))
}

pub fn ready(policy: &BackupPolicy, readiness: &BackupReadiness, gaps: &str) -> Condition {
    if let Some(message) = &readiness.invalid {
        return no(Reason::InvalidSpec, message);
    }
    match (&readiness.validation, &readiness.unshipped) {
        (Validation::Accepted, _) if let Some(message) = &readiness.unrecoverable => {
            no(Reason::NotRecoverable, message)
        }
        (Validation::Accepted, Some(message)) => no(Reason::LogNotShipped, message),
        (Validation::Accepted, None) if let Some(problem) = &readiness.heartbeat_problem => no(
            Reason::HeartbeatFailing,
            format!(
                "the heartbeat is failing, so a recovery could take this store for lost: {problem}"
            ),
        ),
        (Validation::Accepted, None) => {
            let what = match policy.log_shipping {
                true => "backups and the log",
                false => "backups",
            };
            let postpone = match readiness.is_pruning_postponed {
                true => "; pruning is postponed while a restore may be reading the bucket",
                false => "",
            };
            let message = format!(
                "{what} are written to {}{gaps}{postpone}",
                policy.destination.url
            );
            yes(Reason::DestinationAccepted, message)
        }
        (Validation::Unchecked(message), _) => unknown(Reason::DestinationUnchecked, message),
        (Validation::Unavailable(message), _) => no(Reason::DestinationUnavailable, message),
        (Validation::Rejected { message, .. }, _) => no(Reason::DestinationRefused, message),
    }
}
