//! Restore tests ("drills" in the CRD): a separate pod restores the bucket and discards the result. The first test
//! follows the first backup, and later ones run every `spec.backup.drillEvery`.

use crds::backup::TaskStoreBackupStatus;
use crds::conditions::shortened;
use crds::status::{Drill, DrillOutcome, is_over};
use crds::{Reason, duration};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::{Action, BackupAction};
use crate::plan::backups::scope::{Scope, note};
use crate::plan::draft::Draft;
use crate::plan::reports::{Said, no, unknown, yes};
use crate::world::backups::{Backup, Heard, interrupted};
use crate::world::{DrillPod, Life, clock};

/// Longest delay before retrying a test that did not pass.
const AGAIN: SignedDuration = SignedDuration::from_hours(1);
/// Delay before checking whether the API server rejected the pod.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_mins(1);
/// A pod that has not started by then is deleted.
const START_PATIENCE: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>, scope: &Scope<'_>, is_accepted: bool) {
    let last = draft.plan.backup().last_drill;
    // Results for another bucket or an earlier incarnation do not apply.
    if last.is_some_and(|last| last.about != scope.place) {
        draft.note_backup(|known| (known.last_drill, known.last_verified) = (None, None));
    }
    match &draft.observed.drill {
        Some(pod) => conclude(draft, scope, pod),
        None if is_accepted => begin(draft, scope),
        None => {}
    }
}

/// Records the result in status, then deletes the pod.
fn conclude(draft: &mut Draft<'_>, scope: &Scope<'_>, pod: &DrillPod) {
    if pod.life == Life::Deleting {
        return;
    }
    if pod.about != scope.place {
        return delete(draft, pod);
    }
    let Some(mut drill) = pod.end.clone().or_else(|| never_started(draft, pod)) else {
        return;
    };
    if let Some(words) = lacks(draft, scope, pod, &drill) {
        drill = Drill {
            outcome: DrillOutcome::Failed,
            message: Some(words),
            restorable: None,
            ..drill
        };
    }
    if !record(draft, drill.clone()) {
        note_verified(draft, scope, &drill);
        delete(draft, pod);
    }
}

/// Compares the restored data with what the operator knows was uploaded. The test sees only the bucket, so it cannot
/// notice a missing manifest or a truncated log.
fn lacks(draft: &Draft<'_>, scope: &Scope<'_>, pod: &DrillPod, drill: &Drill) -> Option<String> {
    let restored = drill.restorable.as_ref()?;
    let ends = restored.restored_to.0;
    if let Some(shipped_to) = pod.shipped_to.filter(|shipped_to| *shipped_to > ends) {
        return Some(format!(
            "the log in the bucket ends at {ends} but was shipped up to {shipped_to}: its last segments are missing"
        ));
    }
    let restored = restored.log_id;
    let was_there = |backup: &&Backup| {
        let completed = backup.status.completed_at.as_ref();
        completed.is_some_and(|at| is_over(at.0, pod.created))
    };
    let there = scope.here(draft.observed).into_iter().filter(was_there);
    let newest = there.max_by_key(|backup| backup.status.log_id)?;
    (newest.status.log_id > Some(restored)).then(|| {
        format!(
            "backup {} is missing from the bucket, and the remaining data is older",
            newest.name
        )
    })
}

/// Marks the restored backup as verified, and also the one that it was compared with.
fn note_verified(draft: &mut Draft<'_>, scope: &Scope<'_>, drill: &Drill) {
    let restored = drill.restorable.iter().map(|restored| &restored.backup);
    for name in restored.chain(&drill.compared) {
        let backup = draft.observed.backups.objects.get(name);
        let Some(backup) = backup.filter(|backup| scope.is_here(backup)) else {
            continue;
        };
        let status = TaskStoreBackupStatus {
            verified_at: Some(drill.ended_at.clone()),
            ..backup.status.clone()
        };
        note(draft, backup, status);
    }
}

/// Returns false if the result was already recorded.
fn record(draft: &mut Draft<'_>, mut drill: Drill) -> bool {
    drill.message = drill.message.map(shortened);
    let last = draft.plan.backup().last_drill;
    if let Some(last) = &last
        && (last.outcome, drill.outcome) == (DrillOutcome::Failed, DrillOutcome::Interrupted)
    {
        // An interrupted test proves nothing, so the earlier failure remains.
        drill = Drill {
            ended_at: drill.ended_at,
            ..last.clone()
        };
    }
    let is_news = last.as_ref() != Some(&drill);
    draft.note_backup(|known| {
        if drill.outcome == DrillOutcome::Passed && is_news {
            known.last_verified = Some(drill.ended_at.clone());
            let restorable = drill.restorable.as_ref();
            known.last_verified_backup = restorable.map(|restored| restored.backup.clone());
        }
        known.last_drill = Some(drill);
    });
    is_news
}

fn never_started(draft: &mut Draft<'_>, pod: &DrillPod) -> Option<Drill> {
    let words = pod.pending.as_ref()?;
    let patience = pod.created + START_PATIENCE;
    let words = format!("the pod did not start: {words}");
    let has_failed = draft.has_come(patience);
    has_failed.then(|| interrupted(patience, &pod.about, Some(words)))
}

fn delete(draft: &mut Draft<'_>, pod: &DrillPod) {
    let uid = pod.uid.clone();
    if pod.life == Life::Present {
        draft.act(BackupAction::DeleteDrill { uid });
    }
}

fn begin(draft: &mut Draft<'_>, scope: &Scope<'_>) {
    let observed = draft.observed;
    // A shipped log implies a base backup, which may have no TaskStoreBackup.
    let shipped_to = scope.shipped(observed).and_then(|news| news.to);
    let is_any = shipped_to.is_some() || !scope.here(observed).is_empty();
    let prune = observed.backups.orders.prune.as_ref();
    // Pruning could delete what the test reads. Its completion triggers a reconcile.
    let mut actions = draft.plan.actions.iter();
    let is_pruning = prune.is_some_and(|order| order.heard == Heard::Nothing)
        || actions.any(|action| matches!(action, Action::Backup(BackupAction::Prune(..))));
    if !is_any || is_pruning || !observed.backups.open().is_empty() {
        return;
    }
    if let Some(refused) = &observed.answers.refused_drill {
        let drill = interrupted(refused.at, &scope.place, Some(refused.words.clone()));
        let last = draft.plan.backup().last_drill;
        let is_news = last.is_none_or(|last| last.ended_at < drill.ended_at);
        if is_news && refused.about == scope.place {
            record(draft, drill);
        }
    }
    let last = draft.plan.backup().last_drill;
    let due = last.map_or(draft.now, |last| {
        let pause = match last.outcome {
            DrillOutcome::Passed => every(scope),
            DrillOutcome::Failed | DrillOutcome::Interrupted => every(scope).min(AGAIN),
        };
        last.ended_at.0.checked_add(pause).unwrap_or(Timestamp::MAX)
    });
    if draft.has_come(due) {
        draft.act(BackupAction::CreateDrill {
            about: scope.place.clone(),
            lineage: scope.lineage.clone(),
            shipped_to,
        });
        // No watch reports a rejected pod.
        draft.wake_at(draft.now + LOOK_AGAIN);
    }
}

fn every(scope: &Scope<'_>) -> SignedDuration {
    let seconds = duration::seconds(&scope.policy.drill_every).unwrap_or(0);
    SignedDuration::from_secs(i64::try_from(seconds).unwrap_or(i64::MAX))
}

/// Computes the BackupVerified condition.
pub fn verified(draft: &mut Draft<'_>, scope: &Scope<'_>) -> Said {
    let (progress, never) = (draft.plan.backup(), "no restore test has passed yet");
    let Some(last) = progress.last_drill else {
        return unknown(Reason::NotDrilled, never);
    };
    let why = last.message.as_deref().unwrap_or_default();
    if last.outcome == DrillOutcome::Failed {
        let words = format!("restore test failed: {why}");
        return no(Reason::DrillFailed, words);
    }
    let Some(Time(passed)) = progress.last_verified else {
        let words = format!("{never}; the last one did not finish: {why}");
        return unknown(Reason::NotDrilled, words);
    };
    let (overdue, at) = (passed.checked_add(every(scope) * 2), clock(passed));
    if draft.has_come(overdue.unwrap_or(Timestamp::MAX)) {
        let words = format!("the last successful restore test finished at {at}");
        return no(Reason::DrillOverdue, words);
    }
    let words = match last.outcome {
        DrillOutcome::Passed => shown(&last),
        _ => format!("a restore test passed at {at}; the last one did not finish: {why}"),
    };
    yes(Reason::DrillPassed, words)
}

fn shown(drill: &Drill) -> String {
    let restored = drill.restorable.as_ref();
    let restored = restored.map_or("the latest backup".to_owned(), |restored| {
        let (backup, to, tasks) = (&restored.backup, restored.restored_to.0, restored.tasks);
        let to = clock(to);
        format!("{backup} and the log up to {to}: {tasks} tasks")
    });
    let compared = match (&drill.compared, &drill.gap) {
        (Some(before), _) => format!("replaying the log from {before} gives the same state"),
        (None, Some(gap)) => {
            format!("the log since the previous backup is incomplete: {gap} is missing")
        }
        (None, None) => "there is no earlier backup to compare it with".into(),
    };
    format!("restore test passed: restored {restored}; {compared}")
}

/// Cancels the restore test of a cluster that no longer has backups.
pub fn unwanted(draft: &mut Draft<'_>) {
    if let Some(pod) = &draft.observed.drill {
        delete(draft, pod);
    }
}
