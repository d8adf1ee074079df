//! Validates a destination before it is used: a member tests write, read, conditional create, list and delete. The
//! check repeats until it passes, and again after a backup has failed permanently.

use crds::MemberId;
use crds::status::is_before;
use jiff::{SignedDuration, Timestamp};

use super::scope::{BackupScope, no_member, retry};
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::plan::reports::Validation;
use crate::world::backups::{
    Attempts, Backup, Call, DestinationCheck, Reply, Request, Subject, latest,
};

/// Poll interval for a rejected destination: no watch reports that a permission was granted.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(1);
const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// Timeout of the check during a recovery. It is short because the store is down until then.
const RECOVERY_CHECK_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>) -> Validation {
    if draft.plan.backup().accepted.as_ref() == Some(&scope.location) {
        return Validation::Accepted;
    }
    let subject = Subject::Permissions(scope.location.clone());
    let Some(request) = latest(&draft.requests().check, &subject) else {
        return check(draft, scope, Attempts::default());
    };
    match &request.reply {
        Reply::Pending => Validation::Unchecked("checking the destination".into()),
        Reply::Received(verdict) => match &verdict.missing_permission {
            // This check predates a permanent backup failure, so its result is stale.
            None if is_stale(draft, request.sent_at) => {
                check(draft, scope, Attempts::default());
                Validation::Unchecked("rechecking the destination".into())
            }
            None => {
                draft.record_backup(|known| known.accepted = Some(scope.location.clone()));
                Validation::Accepted
            }
            Some((permission, why)) => {
                let message = format!("missing permission to {permission}: {why}");
                reject(draft, scope, request, message, verdict.at)
            }
        },
        Reply::Failed(failure) if failure.is_final => {
            reject(draft, scope, request, failure.message.clone(), failure.at)
        }
        Reply::Failed(failure) => {
            if let Some(attempts) = retry(draft, request, failure) {
                check(draft, scope, attempts);
            }
            Validation::Unavailable(failure.message.clone())
        }
    }
}

/// A destination is rejected only once it has failed on every member, because permissions can differ between them.
/// After that, members take turns rechecking it.
fn reject(
    draft: &mut Draft<'_>,
    scope: &BackupScope<'_>,
    request: &Request<DestinationCheck>,
    message: String,
    at: Timestamp,
) -> Validation {
    let eligible = scope.eligible(draft);
    let mut attempts = request.rejected();
    attempts.rejected.retain(|member| eligible.contains(member));
    if attempts.rejected.len() < eligible.len() {
        check(draft, scope, attempts);
        return Validation::Unchecked("checking the destination from another member".into());
    }
    // A user who creates a backup now may just have fixed the destination.
    let is_later = |backup: &&Backup| !is_before(backup.created, request.sent_at);
    let asked = draft.observed.backups.open().into_iter().rfind(is_later);
    if let Some(backup) = asked {
        // Timestamps have whole seconds, so a backup and a check in the same second cannot be ordered.
        if request.sent_at < backup.created || draft.is_due_at(backup.created + SECOND) {
            check(draft, scope, Attempts::default());
        }
    } else if draft.is_due_at(at + POLL_INTERVAL) {
        attempts.rejected = attempts.rejected.into_iter().skip(1).collect();
        check(draft, scope, attempts);
    }
    Validation::Rejected { message, at }
}

/// Whether a backup has failed permanently since the check.
fn is_stale(draft: &Draft<'_>, checked_at: Timestamp) -> bool {
    let failure = draft.requests().backup.as_ref().and_then(Request::failure);
    failure.is_some_and(|failure| failure.is_final && failure.at >= checked_at)
}

fn check(draft: &mut Draft<'_>, scope: &BackupScope<'_>, attempts: Attempts) -> Validation {
    let Some(call) = scope.assign(
        draft,
        Subject::Permissions(scope.location.clone()),
        attempts,
    ) else {
        return Validation::Unchecked(no_member(draft).into());
    };
    draft.act(BackupAction::CheckDestination(call));
    Validation::Unchecked("checking the destination".into())
}

/// Returns the highest incarnation in the bucket, as a survivor reports it, or `None` while waiting. A missing or
/// unreachable bucket gives 0, because it must not block a recovery.
pub fn incarnation_max(draft: &mut Draft<'_>, member: MemberId, nonce: &str) -> Option<u16> {
    let scope = BackupScope::of(draft.cluster, draft.identity);
    let Some(scope) = scope.filter(|scope| scope.has_access(draft, member)) else {
        return Some(0);
    };
    let (location, nonce) = (scope.location, nonce.to_owned());
    let subject = Subject::Incarnations { location, nonce };
    let Some(request) = latest(&draft.requests().check, &subject) else {
        draft.act(BackupAction::CheckDestination(Call::first(subject, member)));
        return None;
    };
    match &request.reply {
        Reply::Received(verdict) => Some(verdict.incarnation_max),
        Reply::Failed(_) => Some(0),
        Reply::Pending => draft
            .is_due_at(request.sent_at + RECOVERY_CHECK_TIMEOUT)
            .then_some(0),
    }
}
