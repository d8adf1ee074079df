//! Validates a destination before it is used: a member tests write, read, conditional create, list and delete. The
//! check repeats until it passes, and again after a backup has failed permanently.

use crds::MemberId;
use crds::status::is_over;
use jiff::{SignedDuration, Timestamp};

use crate::actions::BackupAction;
use crate::plan::backups::scope::{Scope, nobody, retry};
use crate::plan::draft::Draft;
use crate::plan::reports::Standing;
use crate::world::backups::{About, Ask, Backup, Heard, Order, Tries, Verdict, given};

/// Poll interval for a rejected destination: no watch reports that a permission was granted.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_mins(1);
const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// Timeout of the check during a recovery. It is short because the store is down until then.
const ANSWER_MAX: SignedDuration = SignedDuration::from_secs(10);

pub fn plan(draft: &mut Draft<'_>, scope: &Scope<'_>) -> Standing {
    if draft.plan.backup().accepted.as_ref() == Some(&scope.place) {
        return Standing::Accepted;
    }
    let about = About::Rights(scope.place.clone());
    let Some(order) = given(&draft.orders().check, &about) else {
        return look(draft, scope, Tries::default());
    };
    match &order.heard {
        Heard::Nothing => Standing::Unchecked("checking the destination".into()),
        Heard::News(verdict) => match &verdict.lacks {
            // This check predates a permanent backup failure, so its result is stale.
            None if is_older(draft, order.given) => {
                look(draft, scope, Tries::default());
                Standing::Unchecked("rechecking the destination".into())
            }
            None => {
                draft.note_backup(|known| known.accepted = Some(scope.place.clone()));
                Standing::Accepted
            }
            Some((right, why)) => {
                let words = format!("missing permission to {right}: {why}");
                refuse(draft, scope, order, words, verdict.at)
            }
        },
        Heard::Failed(failure) if failure.is_final => {
            refuse(draft, scope, order, failure.words.clone(), failure.at)
        }
        Heard::Failed(failure) => {
            if let Some(tries) = retry(draft, order, failure) {
                look(draft, scope, tries);
            }
            Standing::Unavailable(failure.words.clone())
        }
    }
}

/// A destination is rejected only once it has failed on every member, because permissions can differ between them.
/// After that, members take turns rechecking it.
fn refuse(
    draft: &mut Draft<'_>,
    scope: &Scope<'_>,
    order: &Order<Verdict>,
    words: String,
    at: Timestamp,
) -> Standing {
    let able = scope.able(draft);
    let mut tries = order.refused();
    tries.refused.retain(|member| able.contains(member));
    if tries.refused.len() < able.len() {
        look(draft, scope, tries);
        return Standing::Unchecked("checking the destination from another member".into());
    }
    // A user who creates a backup now may just have fixed the destination.
    let is_later = |backup: &&Backup| !is_over(backup.created, order.given);
    let asked = draft.observed.backups.open().into_iter().rfind(is_later);
    if let Some(backup) = asked {
        // Timestamps have whole seconds, so a backup and a check in the same second cannot be ordered.
        if order.given < backup.created || draft.has_come(backup.created + SECOND) {
            look(draft, scope, Tries::default());
        }
    } else if draft.has_come(at + LOOK_AGAIN) {
        tries.refused = tries.refused.into_iter().skip(1).collect();
        look(draft, scope, tries);
    }
    Standing::Refused { words, at }
}

/// Whether a backup has failed permanently since the check.
fn is_older(draft: &Draft<'_>, looked: Timestamp) -> bool {
    let failure = draft.orders().backup.as_ref().and_then(Order::failure);
    failure.is_some_and(|failure| failure.is_final && failure.at >= looked)
}

/// Asks the next member to check the destination.
fn look(draft: &mut Draft<'_>, scope: &Scope<'_>, tries: Tries) -> Standing {
    let Some(ask) = scope.ask(draft, About::Rights(scope.place.clone()), tries) else {
        return Standing::Unchecked(nobody(draft).into());
    };
    draft.act(BackupAction::CheckDestination(ask));
    Standing::Unchecked("checking the destination".into())
}

/// Returns the highest incarnation in the bucket, as a survivor reports it, or `None` while waiting. A missing or
/// unreachable bucket gives 0, because it must not block a recovery.
pub fn incarnation_max(draft: &mut Draft<'_>, member: MemberId, nonce: &str) -> Option<u16> {
    let scope = Scope::of(draft.cluster, draft.identity);
    let Some(scope) = scope.filter(|scope| scope.has_access(draft, member)) else {
        return Some(0);
    };
    let (place, nonce) = (scope.place, nonce.to_owned());
    let about = About::Incarnations { place, nonce };
    let Some(order) = given(&draft.orders().check, &about) else {
        draft.act(BackupAction::CheckDestination(Ask::first(about, member)));
        return None;
    };
    match &order.heard {
        Heard::News(verdict) => Some(verdict.incarnation_max),
        Heard::Failed(_) => Some(0),
        Heard::Nothing => draft.has_come(order.given + ANSWER_MAX).then_some(0),
    }
}
