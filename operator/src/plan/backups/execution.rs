//! Runs a cluster's backups one at a time. If a member fails to write one, another retries under the same name. The
//! backup fails once every member has failed permanently.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::status::is_before;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::scope::{BackupScope, failed, no_member, retry, update_status, waiting};
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::plan::reports::Validation;
use crate::world::backups::{Attempts, Backup, BackupProgress, Reply, Request, Subject, latest};
use crate::world::rfc3339;

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>, validation: &Validation) {
    let mut open = draft.observed.backups.open().into_iter();
    let Some(first) = open.next() else { return };
    for later in open {
        let message = format!("waiting for backup {}", first.name);
        update_status(draft, later, waiting(later, message));
    }
    match latest(&draft.requests().backup, &subject(scope, first)) {
        Some(request) => follow(draft, scope, first, request),
        None => begin(draft, scope, first, validation),
    }
}

/// Includes the location, so that a running backup restarts if the destination changes.
fn subject(scope: &BackupScope<'_>, backup: &Backup) -> Subject {
    let (location, uid) = (scope.location.clone(), backup.uid.clone());
    Subject::Backup { location, uid }
}

fn failed_here(scope: &BackupScope<'_>, backup: &Backup, message: &str) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        destination: Some(scope.policy.destination.clone()),
        ..failed(backup, message)
    }
}

fn begin(draft: &mut Draft<'_>, scope: &BackupScope<'_>, backup: &Backup, validation: &Validation) {
    let status = match validation {
        Validation::Accepted => return send(draft, scope, backup, Attempts::default()),
        Validation::Unchecked(message) | Validation::Unavailable(message) => {
            let message = format!("the destination has not been validated yet: {message}");
            waiting(backup, message)
        }
        // The user may have fixed the destination before creating this backup, so only a later check can fail it.
        Validation::Rejected { message, at } if is_before(backup.created, *at) => {
            failed_here(scope, backup, message)
        }
        Validation::Rejected { .. } => {
            let message = "waiting for a member to recheck the destination";
            waiting(backup, message)
        }
    };
    update_status(draft, backup, status);
}

fn follow(
    draft: &mut Draft<'_>,
    scope: &BackupScope<'_>,
    backup: &Backup,
    request: &Request<BackupProgress>,
) {
    let before = &backup.status;
    let status = match &request.reply {
        Reply::Pending => return,
        Reply::Received(BackupProgress::InProgress { phase, percent }) => {
            TaskStoreBackupStatus {
                phase: *phase,
                // Keep showing the previous error during a retry, which may fail the same way.
                message: before
                    .message
                    .clone()
                    .filter(|_| request.call.attempts.failures > 0),
                destination: Some(scope.policy.destination.clone()),
                member: Some(request.call.member),
                progress_percent: Some(*percent),
                started_at: before.started_at.clone().or(Some(Time(draft.now))),
                ..before.clone()
            }
        }
        Reply::Received(BackupProgress::NameTaken(message)) => failed_here(scope, backup, message),
        Reply::Received(BackupProgress::Done(facts)) => completed(draft, scope, backup, facts),
        Reply::Received(BackupProgress::Found(facts)) => {
            already_existed(completed(draft, scope, backup, facts))
        }
        Reply::Failed(failure) if failure.is_final => {
            let (attempts, eligible) = (request.rejected(), scope.eligible(draft));
            if eligible.iter().any(|one| !attempts.rejected.contains(one)) {
                return send(draft, scope, backup, attempts);
            }
            // A permission may have been revoked, so recheck the destination before the next backup.
            draft.record_backup(|known| known.accepted = None);
            failed_here(scope, backup, &failure.message)
        }
        Reply::Failed(failure) => {
            if let Some(attempts) = retry(draft, request, failure) {
                return send(draft, scope, backup, attempts);
            }
            let (member, message) = (draft.names.of(request.call.member), &failure.message);
            waiting(backup, format!("{member}: {message}; retrying"))
        }
    };
    update_status(draft, backup, status);
}

fn send(draft: &mut Draft<'_>, scope: &BackupScope<'_>, backup: &Backup, attempts: Attempts) {
    let Some(call) = scope.assign(draft, subject(scope, backup), attempts) else {
        return update_status(draft, backup, waiting(backup, no_member(draft)));
    };
    draft.act(BackupAction::Write {
        call,
        name: backup.name.clone(),
        previous: previous(draft, scope),
    });
}

/// Returns the name and checksum of the newest backup in the same location.
fn previous(draft: &Draft<'_>, scope: &BackupScope<'_>) -> Option<(String, String)> {
    let here = scope.completed(draft.observed).into_iter();
    let newest = here.max_by_key(|backup| backup.status.log_id.map(|id| id.index))?;
    Some((newest.name.clone(), newest.status.checksum.clone()?))
}

fn completed(
    draft: &Draft<'_>,
    scope: &BackupScope<'_>,
    backup: &Backup,
    facts: &TaskStoreBackupStatus,
) -> TaskStoreBackupStatus {
    let started_at = backup.status.started_at.clone().unwrap_or(Time(draft.now));
    TaskStoreBackupStatus {
        phase: BackupPhase::Completed,
        destination: Some(scope.policy.destination.clone()),
        duration_seconds: Some(draft.now.duration_since(started_at.0).as_secs().max(0)),
        started_at: Some(started_at),
        completed_at: Some(Time(draft.now)),
        conditions: backup.status.conditions.clone(),
        ..facts.clone()
    }
}

/// Returns the status for a backup that an earlier object with this name created, as when a GitOps tool reapplies a
/// deleted object. It keeps the old timestamps, so that nobody mistakes it for a new backup.
fn already_existed(status: TaskStoreBackupStatus) -> TaskStoreBackupStatus {
    let taken_at = status.taken_at.clone();
    let shown = taken_at.as_ref().map_or(String::new(), |at| rfc3339(at.0));
    let message = format!(
        "an earlier TaskStoreBackup with this name created this backup, which contains the store as of {shown}; use a \
         different name to take a new backup"
    );
    TaskStoreBackupStatus {
        message: Some(message),
        started_at: None,
        completed_at: taken_at,
        duration_seconds: None,
        ..status
    }
}
