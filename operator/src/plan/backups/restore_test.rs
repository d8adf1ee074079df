//! Restore tests ("drills" in the CRD): a separate pod restores the bucket and discards the result. The first test
//! follows the first backup, and later ones run every `spec.backup.drillEvery`.

use crds::backup::TaskStoreBackupStatus;
use crds::conditions::truncate_message;
use crds::status::{Drill, DrillOutcome, is_before};
use crds::{Reason, duration};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::jitter::Jitter;
use super::scope::{BackupScope, update_status};
use crate::actions::{Action, BackupAction};
use crate::plan::draft::Draft;
use crate::plan::reports::{Condition, no, unknown, yes};
use crate::world::backups::{Backup, Reply, interrupted};
use crate::world::{Lifecycle, RestoreTestPod, rfc3339};

/// Longest delay before retrying a test that did not pass.
const RETRY_MAX: SignedDuration = SignedDuration::from_hours(1);
/// Delay before checking whether the API server rejected the pod.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(1);
/// A pod that has not started by then is deleted.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>, is_accepted: bool) {
    let last = draft.plan.backup().last_drill;
    // Results for another bucket or an earlier incarnation do not apply.
    if last.is_some_and(|last| last.about != scope.location) {
        draft.record_backup(|known| (known.last_drill, known.last_verified) = (None, None));
    }
    match &draft.observed.restore_test {
        Some(pod) => conclude(draft, scope, pod),
        None if is_accepted => begin(draft, scope),
        None => {}
    }
}

/// Records the result in status, then deletes the pod.
fn conclude(draft: &mut Draft<'_>, scope: &BackupScope<'_>, pod: &RestoreTestPod) {
    if pod.lifecycle == Lifecycle::Deleting {
        return;
    }
    if pod.location != scope.location {
        return delete(draft, pod);
    }
    let Some(mut result) = pod.end.clone().or_else(|| never_started(draft, pod)) else {
        return;
    };
    if let Some(message) = missing(draft, scope, pod, &result) {
        result = Drill {
            outcome: DrillOutcome::Failed,
            message: Some(message),
            restorable: None,
            ..result
        };
    }
    if !record(draft, result.clone()) {
        mark_verified(draft, scope, &result);
        delete(draft, pod);
    }
}

/// Compares the restored data with what the operator knows was uploaded. The test sees only the bucket, so it cannot
/// notice a missing manifest or a truncated log.
fn missing(
    draft: &Draft<'_>,
    scope: &BackupScope<'_>,
    pod: &RestoreTestPod,
    result: &Drill,
) -> Option<String> {
    let restored = result.restorable.as_ref()?;
    let ends = restored.restored_to.0;
    if let Some(shipped_to) = pod.shipped_to.filter(|shipped_to| *shipped_to > ends) {
        return Some(format!(
            "the log in the bucket ends at {ends} but was shipped up to {shipped_to}: its last segments are missing"
        ));
    }
    let restored = restored.log_id;
    let was_there = |backup: &&Backup| {
        let completed = backup.status.completed_at.as_ref();
        completed.is_some_and(|at| is_before(at.0, pod.created))
    };
    let there = scope
        .completed(draft.observed)
        .into_iter()
        .filter(was_there);
    let newest = there.max_by_key(|backup| backup.status.log_id)?;
    (newest.status.log_id > Some(restored)).then(|| {
        format!(
            "backup {} is missing from the bucket, and the remaining data is older",
            newest.name
        )
    })
}

fn mark_verified(draft: &mut Draft<'_>, scope: &BackupScope<'_>, result: &Drill) {
    let restored = result.restorable.iter().map(|restored| &restored.backup);
    for name in restored.chain(&result.compared) {
        let backup = draft.observed.backups.objects.get(name);
        let Some(backup) = backup.filter(|backup| scope.contains(backup)) else {
            continue;
        };
        let status = TaskStoreBackupStatus {
            verified_at: Some(result.ended_at.clone()),
            ..backup.status.clone()
        };
        update_status(draft, backup, status);
    }
}

/// Returns false if the result was already recorded.
fn record(draft: &mut Draft<'_>, mut result: Drill) -> bool {
    result.message = result.message.map(truncate_message);
    let last = draft.plan.backup().last_drill;
    if let Some(last) = &last
        && (last.outcome, result.outcome) == (DrillOutcome::Failed, DrillOutcome::Interrupted)
    {
        // An interrupted test proves nothing, so the earlier failure remains.
        result = Drill {
            ended_at: result.ended_at,
            ..last.clone()
        };
    }
    let is_new = last.as_ref() != Some(&result);
    draft.record_backup(|known| {
        if result.outcome == DrillOutcome::Passed && is_new {
            known.last_verified = Some(result.ended_at.clone());
            let restorable = result.restorable.as_ref();
            known.last_verified_backup = restorable.map(|restored| restored.backup.clone());
        }
        known.last_drill = Some(result);
    });
    is_new
}

fn never_started(draft: &mut Draft<'_>, pod: &RestoreTestPod) -> Option<Drill> {
    let message = pod.pending.as_ref()?;
    let deadline = pod.created + START_TIMEOUT;
    let message = format!("the pod did not start: {message}");
    let has_failed = draft.is_due_at(deadline);
    has_failed.then(|| interrupted(deadline, &pod.location, Some(message)))
}

fn delete(draft: &mut Draft<'_>, pod: &RestoreTestPod) {
    let uid = pod.uid.clone();
    if pod.lifecycle == Lifecycle::Present {
        draft.act(BackupAction::DeleteRestoreTest { uid });
    }
}

fn begin(draft: &mut Draft<'_>, scope: &BackupScope<'_>) {
    let observed = draft.observed;
    // A shipped log implies a base backup, which may have no TaskStoreBackup.
    let shipped_to = scope.shipped(observed).and_then(|report| report.to);
    let is_any = shipped_to.is_some() || !scope.completed(observed).is_empty();
    let prune = observed.backups.requests.prune.as_ref();
    // Pruning could delete what the test reads. Its completion triggers a reconcile.
    let mut actions = draft.plan.actions.iter();
    let is_pruning = prune.is_some_and(|request| request.reply == Reply::Pending)
        || actions.any(|action| matches!(action, Action::Backup(BackupAction::Prune(..))));
    if !is_any || is_pruning || !observed.backups.open().is_empty() {
        return;
    }
    if let Some(rejected) = &observed.responses.rejected_restore_test {
        let result = interrupted(rejected.at, &scope.location, Some(rejected.message.clone()));
        let last = draft.plan.backup().last_drill;
        let is_new = last.is_none_or(|last| last.ended_at < result.ended_at);
        if is_new && rejected.subject == scope.location {
            record(draft, result);
        }
    }
    let last = draft.plan.backup().last_drill;
    let due = last.map_or(draft.now, |last| {
        let pause = match last.outcome {
            DrillOutcome::Passed => interval(scope),
            DrillOutcome::Failed | DrillOutcome::Interrupted => interval(scope).min(RETRY_MAX),
        };
        let pause = Jitter::of(draft.cluster).map_or(pause, |jitter| jitter.shorten(pause));
        last.ended_at.0.checked_add(pause).unwrap_or(Timestamp::MAX)
    });
    if draft.is_due_at(due) {
        draft.act(BackupAction::CreateRestoreTest {
            location: scope.location.clone(),
            lineage: scope.lineage.clone(),
            shipped_to,
        });
        // No watch reports a rejected pod.
        draft.wake_at(draft.now + POLL_INTERVAL);
    }
}

fn interval(scope: &BackupScope<'_>) -> SignedDuration {
    let seconds = duration::seconds(&scope.policy.drill_every).unwrap_or(0);
    SignedDuration::from_secs(i64::try_from(seconds).unwrap_or(i64::MAX))
}

pub fn verified(draft: &mut Draft<'_>, scope: &BackupScope<'_>) -> Condition {
    let (progress, never) = (draft.plan.backup(), "no restore test has passed yet");
    let Some(last) = progress.last_drill else {
        return unknown(Reason::NotDrilled, never);
    };
    let why = last.message.as_deref().unwrap_or_default();
    if last.outcome == DrillOutcome::Failed {
        let message = format!("restore test failed: {why}");
        return no(Reason::DrillFailed, message);
    }
    let Some(Time(passed)) = progress.last_verified else {
        let message = format!("{never}; the last one did not finish: {why}");
        return unknown(Reason::NotDrilled, message);
    };
    let (overdue, at) = (passed.checked_add(interval(scope) * 2), rfc3339(passed));
    if draft.is_due_at(overdue.unwrap_or(Timestamp::MAX)) {
        let mut message = format!("the last successful restore test finished at {at}");
        if last.outcome != DrillOutcome::Passed {
            message += &format!("; the last one did not finish: {why}");
        }
        return no(Reason::DrillOverdue, message);
    }
    let message = match last.outcome {
        DrillOutcome::Passed => describe(&last),
        _ => format!("a restore test passed at {at}; the last one did not finish: {why}"),
    };
    yes(Reason::DrillPassed, message)
}

fn describe(result: &Drill) -> String {
    let restored = result.restorable.as_ref();
    let restored = restored.map_or("the latest backup".to_owned(), |restored| {
        let (backup, to, tasks) = (&restored.backup, restored.restored_to.0, restored.tasks);
        let to = rfc3339(to);
        format!("{backup} and the log up to {to}: {tasks} tasks")
    });
    let compared = match (&result.compared, &result.gap) {
        (Some(before), _) => format!("replaying the log from {before} gives the same state"),
        (None, Some(gap)) => {
            format!("the log since the previous backup is incomplete: {gap} is missing")
        }
        (None, None) => "there is no earlier backup to compare it with".into(),
    };
    format!("restore test passed: restored {restored}; {compared}")
}

/// Cancels the restore test of a cluster that no longer has backups.
pub fn disable(draft: &mut Draft<'_>) {
    if let Some(pod) = &draft.observed.restore_test {
        delete(draft, pod);
    }
}
