//! Keeps one member shipping the log. The member is recorded in status before it gets the request, so that the next
//! operator keeps the same one.

use crds::conditions::message;
use crds::{ConditionType, Reason};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::actions::BackupAction;
use crate::plan::backups::scope::{Scope, failures, nobody, retry};
use crate::plan::backups::shipper;
use crate::plan::draft::Draft;
use crate::world::backups::{About, Ask, Heard, Order, Shipped, Tries, given};
use crate::world::short;

/// The request is repeated at this interval, which also stops a former shipper that was unreachable when it was
/// replaced.
const REPEAT: SignedDuration = SignedDuration::from_hours(24);
/// Time for a new shipper to run into a permission error. Until then the previous failure is still reported.
const PROOF: SignedDuration = SignedDuration::from_mins(1);
/// Time for the base backup before BackupReady reports that the log is not shipped.
const START_MAX: SignedDuration = SignedDuration::from_mins(5);

/// Returns why the log is not shipped, if it should be.
pub fn plan(draft: &mut Draft<'_>, scope: &Scope<'_>, is_accepted: bool) -> Option<String> {
    if !scope.policy.log_shipping {
        stop(draft);
        return None;
    }
    // Shipping to the old destination continues until the new one is validated.
    if !is_accepted {
        return None;
    }
    let Some(member) = shipper::chosen(draft, scope) else {
        return Some(nobody(draft).into());
    };
    if draft.plan.backup().shipper != Some(member) {
        draft.note_backup(|known| known.shipper = Some(member));
        return said(draft);
    }
    let last = &draft.orders().shipping;
    let bound = scope.policy.bytes_per_second_max.as_ref();
    let about = About::Log {
        place: scope.place.clone(),
        bytes_per_second_max: bound.map(|bound| bound.0.clone()),
    };
    let known = given(last, &about).filter(|order| order.ask.member == member);
    let (due, words) = match known {
        Some(order) => follow(draft, order),
        None => (Some(Tries::default()), said(draft)),
    };
    if let Some(mut tries) = due {
        tries.refused = shipper::unable(draft, scope);
        if tries.refused.contains(&member) {
            // Every member has failed, so start over.
            tries.refused.clear();
        }
        let before = last.as_ref().filter(|last| last.ask.about != About::NoLog);
        let instead_of = before
            .map(|last| last.ask.member)
            .filter(|it| *it != member);
        let ask = Ask {
            about,
            member,
            tries,
        };
        draft.act(BackupAction::Ship { ask, instead_of });
    }
    words
}

/// Returns the attempts so far if the request is due again, and why the log is not shipped.
fn follow(draft: &mut Draft<'_>, order: &Order<Shipped>) -> (Option<Tries>, Option<String>) {
    let member = short(order.ask.member);
    let words = match &order.heard {
        Heard::Nothing => said(draft),
        Heard::News(news) if !news.problem.is_empty() => {
            let now = Time(draft.now);
            draft.note_backup(|known| _ = known.unshipped_since.get_or_insert(now));
            Some(format!(
                "log shipping from {member} is failing: {}",
                news.problem
            ))
        }
        Heard::News(news) if news.is_starting => match draft.has_come(news.since + START_MAX) {
            true => Some(format!(
                "log shipping from {member} has not started yet: it is writing the base backup"
            )),
            false => said(draft),
        },
        Heard::News(news) if !news.behind.is_zero() => Some(format!(
            "log shipping from {member} is more than a minute behind: uploads are slower than writes"
        )),
        Heard::News(news) => {
            let was_unshipped = draft.plan.backup().unshipped_since.is_some();
            if was_unshipped && !draft.has_come(news.since + PROOF) {
                return (None, said(draft));
            }
            draft.note_backup(|known| known.unshipped_since = None);
            let is_due = draft.has_come(order.given + REPEAT);
            return (is_due.then(Tries::default), None);
        }
        Heard::Failed(failure) => {
            // Do not report a member that is only restarting.
            let is_long = failures(order, failure) > 2;
            let words = format!("log shipping from {member} is failing: {}", failure.words);
            let words = is_long.then_some(words).or_else(|| said(draft));
            return (retry(draft, order, failure), words);
        }
    };
    (None, words)
}

/// Returns the last reported shipping error. It remains until a member ships successfully.
fn said(draft: &Draft<'_>) -> Option<String> {
    draft.plan.backup().unshipped_since?;
    let said = &draft.recorded.conditions;
    message(said, ConditionType::BackupReady, Reason::LogNotShipped).map(str::to_owned)
}

/// Stops the shipper, then removes it from status.
pub fn stop(draft: &mut Draft<'_>) {
    draft.note_backup(|known| known.unshipped_since = None);
    let Some(member) = draft.plan.backup().shipper else {
        return;
    };
    let pod = draft.observed.pod_of(member);
    let order = given(&draft.orders().shipping, &About::NoLog);
    let order = order.filter(|last| last.ask.member == member);
    let has_stopped = order.is_some_and(|order| order.news().is_some());
    if has_stopped || !pod.is_some_and(|pod| pod.runs()) {
        return draft.note_backup(|known| known.shipper = None);
    }
    let due = match order {
        None => Some(Tries::default()),
        Some(order) => order.failure().and_then(|it| retry(draft, order, it)),
    };
    if let Some(tries) = due {
        let ask = Ask::first(About::NoLog, member);
        draft.act(BackupAction::StopShipping(Ask { tries, ..ask }));
    }
}
