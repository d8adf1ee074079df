//! Runs a cluster's backups one at a time. If a member fails to write one, another retries under the same name. The
//! backup fails once every member has failed permanently.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::status::is_over;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::BackupAction;
use crate::plan::backups::scope::{Scope, failed, nobody, note, retry, waiting};
use crate::plan::draft::Draft;
use crate::plan::reports::Standing;
use crate::world::backups::{About, Backup, Heard, Order, Tries, Writing, given};
use crate::world::{clock, short};

pub fn plan(draft: &mut Draft<'_>, scope: &Scope<'_>, standing: &Standing) {
    let mut open = draft.observed.backups.open().into_iter();
    let Some(first) = open.next() else { return };
    for later in open {
        let words = format!("waiting for backup {}", first.name);
        note(draft, later, waiting(later, words));
    }
    match given(&draft.orders().backup, &about(scope, first)) {
        Some(order) => follow(draft, scope, first, order),
        None => begin(draft, scope, first, standing),
    }
}

/// Includes the location, so that a running backup restarts if the destination changes.
fn about(scope: &Scope<'_>, backup: &Backup) -> About {
    let (place, uid) = (scope.place.clone(), backup.uid.clone());
    About::Backup { place, uid }
}

fn refusal(scope: &Scope<'_>, backup: &Backup, words: &str) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        destination: Some(scope.policy.destination.clone()),
        ..failed(backup, words)
    }
}

fn begin(draft: &mut Draft<'_>, scope: &Scope<'_>, backup: &Backup, standing: &Standing) {
    let status = match standing {
        Standing::Accepted => return ask(draft, scope, backup, Tries::default()),
        Standing::Unchecked(words) | Standing::Unavailable(words) => {
            let words = format!("the destination has not been validated yet: {words}");
            waiting(backup, words)
        }
        // The user may have fixed the destination before creating this backup, so only a later check can fail it.
        Standing::Refused { words, at } if is_over(backup.created, *at) => {
            refusal(scope, backup, words)
        }
        Standing::Refused { .. } => {
            let words = "waiting for a member to recheck the destination";
            waiting(backup, words)
        }
    };
    note(draft, backup, status);
}

fn follow(draft: &mut Draft<'_>, scope: &Scope<'_>, backup: &Backup, order: &Order<Writing>) {
    let before = &backup.status;
    let status = match &order.heard {
        Heard::Nothing => return,
        Heard::News(Writing::UnderWay { phase, percent }) => TaskStoreBackupStatus {
            phase: *phase,
            // Keep showing the previous error during a retry, which may fail the same way.
            message: before
                .message
                .clone()
                .filter(|_| order.ask.tries.failures > 0),
            destination: Some(scope.policy.destination.clone()),
            member: Some(order.ask.member),
            progress_percent: Some(*percent),
            started_at: before.started_at.clone().or(Some(Time(draft.now))),
            ..before.clone()
        },
        Heard::News(Writing::Taken(words)) => refusal(scope, backup, words),
        Heard::News(Writing::Done(facts)) => completed(draft, scope, backup, facts),
        Heard::News(Writing::Found(facts)) => found(completed(draft, scope, backup, facts)),
        Heard::Failed(failure) if failure.is_final => {
            let (tries, able) = (order.refused(), scope.able(draft));
            if able.iter().any(|one| !tries.refused.contains(one)) {
                return ask(draft, scope, backup, tries);
            }
            // A permission may have been revoked, so recheck the destination before the next backup.
            draft.note_backup(|known| known.accepted = None);
            refusal(scope, backup, &failure.words)
        }
        Heard::Failed(failure) => {
            if let Some(tries) = retry(draft, order, failure) {
                return ask(draft, scope, backup, tries);
            }
            let (member, words) = (short(order.ask.member), &failure.words);
            waiting(backup, format!("{member}: {words}; retrying"))
        }
    };
    note(draft, backup, status);
}

fn ask(draft: &mut Draft<'_>, scope: &Scope<'_>, backup: &Backup, tries: Tries) {
    let Some(ask) = scope.ask(draft, about(scope, backup), tries) else {
        return note(draft, backup, waiting(backup, nobody(draft)));
    };
    draft.act(BackupAction::Order {
        ask,
        name: backup.name.clone(),
        previous: previous(draft, scope),
    });
}

/// Returns the name and checksum of the newest backup in the same location.
fn previous(draft: &Draft<'_>, scope: &Scope<'_>) -> Option<(String, String)> {
    let here = scope.here(draft.observed).into_iter();
    let newest = here.max_by_key(|backup| backup.status.log_id.map(|id| id.index))?;
    Some((newest.name.clone(), newest.status.checksum.clone()?))
}

fn completed(
    draft: &Draft<'_>,
    scope: &Scope<'_>,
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
fn found(status: TaskStoreBackupStatus) -> TaskStoreBackupStatus {
    let taken_at = status.taken_at.clone();
    let shown = taken_at.as_ref().map_or(String::new(), |at| clock(at.0));
    let words = format!(
        "an earlier TaskStoreBackup with this name created this backup, which contains the store as of {shown}; use a \
         different name to take a new backup"
    );
    TaskStoreBackupStatus {
        message: Some(words),
        started_at: None,
        completed_at: taken_at,
        duration_seconds: None,
        ..status
    }
}
