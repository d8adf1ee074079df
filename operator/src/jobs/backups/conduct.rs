//! Carries out one backup of a cluster at a time. A member writes it. If that fails, another member writes it under the
//! same name. The backup fails once every member has refused it for good.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::status::is_over;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::BackupAction;
use crate::jobs::backups::scope::{Scope, failed, nobody, note, retry, waiting};
use crate::jobs::draft::Draft;
use crate::jobs::reports::Standing;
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

/// A backup that is under way when the destination changes begins again in the new one.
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
        // The user may have repaired the destination before asking for this backup, so only a later refusal counts.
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
            // After a failed try, people still read why it failed, because this one may fail for the same reason.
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
            // Somebody may have taken the right away, so the destination is checked again before the next backup.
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

/// Returns name and checksum of the newest backup in the same folder.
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

/// Returns the status of an object whose backup was ordered by an earlier object of the same name. GitOps tools create
/// such objects when they apply a deleted one again. The times are those of the old backup, so that nobody mistakes it
/// for a new one.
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
