//! Keeps one member shipping the log. The member is recorded in status before it gets the request, so that the next
//! operator keeps the same one.

use crds::conditions::message;
use crds::{ConditionType, MemberId, Reason};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::scope::{BackupScope, failures, no_member, retry};
use super::shipper;
use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{Attempts, Call, Reply, Request, Shipping, Subject, latest};
use crate::world::digest;

/// The request is repeated at this interval, which also stops a former shipper that was unreachable when it was
/// replaced.
const REPEAT: SignedDuration = SignedDuration::from_hours(24);
/// Time for a new shipper to run into a permission error. Until then the previous failure is still reported.
const PROBATION: SignedDuration = SignedDuration::from_mins(1);
/// Time for the base backup before BackupReady reports that the log is not shipped.
const START_MAX: SignedDuration = SignedDuration::from_mins(5);

/// Returns why the log is not shipped, if it should be.
pub fn plan(draft: &mut Draft<'_>, scope: &BackupScope<'_>, is_accepted: bool) -> Option<String> {
    if !scope.policy.log_shipping {
        stop(draft);
        return None;
    }
    // Shipping to the old destination continues until the new one is validated.
    if !is_accepted {
        return None;
    }
    let Some(member) = shipper::chosen(draft, scope) else {
        return Some(no_member(draft).into());
    };
    if draft.plan.backup().shipper != Some(member) {
        draft.record_backup(|known| known.shipper = Some(member));
        return last_error(draft);
    }
    ship_at_stop(draft, scope, member);
    let successor = scope
        .shipped(draft.observed)
        .and_then(|it| it.successor.clone());
    // A store that allows takeover seals itself instead.
    if successor.is_some() && !scope.policy.allow_takeover {
        draft.plan.progress.superseded_by = successor;
    }
    let last = &draft.requests().shipping;
    let limit = scope.policy.bytes_per_second_max.as_ref();
    let subject = Subject::Log {
        location: scope.location.clone(),
        bytes_per_second_max: limit.map(|limit| limit.0.clone()),
        has_heartbeat: scope.policy.restores_when_recreated(),
    };
    let known = latest(last, &subject).filter(|request| request.call.member == member);
    let (due, message) = match known {
        Some(request) => follow(draft, request),
        None => (Some(Attempts::default()), last_error(draft)),
    };
    if let Some(mut attempts) = due {
        attempts.rejected = shipper::failed_members(draft, scope);
        if attempts.rejected.contains(&member) {
            // Every member has failed, so start over.
            attempts.rejected.clear();
        }
        let before = last
            .as_ref()
            .filter(|last| last.call.subject != Subject::NoLog);
        let instead_of = before
            .map(|last| last.call.member)
            .filter(|it| *it != member);
        let call = Call {
            subject,
            member,
            attempts,
        };
        draft.act(BackupAction::Ship { call, instead_of });
    }
    message
}

/// Gives every member the destination, so that the last one to stop ships the last writes.
fn ship_at_stop(draft: &mut Draft<'_>, scope: &BackupScope<'_>, shipper: MemberId) {
    let mut pods = Vec::from_iter(draft.observed.pods.values());
    pods.retain(|pod| scope.has_access(draft, pod.member));
    // A container that is not Ready yet may not have got the request.
    let containers = Vec::from_iter(pods.iter().map(|pod| (&pod.uid, &pod.container, pod.ready)));
    let subject = Subject::LogAtStop {
        location: scope.location.clone(),
        pods: digest(&containers),
    };
    let attempts = match latest(&draft.requests().at_stop, &subject) {
        None => Some(Attempts::default()),
        Some(request) => request.failure().and_then(|it| retry(draft, request, it)),
    };
    if let Some(attempts) = attempts {
        let call = Call {
            attempts,
            ..Call::first(subject, shipper)
        };
        draft.act(BackupAction::ShipAtStop(
            call,
            pods.iter().map(|pod| pod.member).collect(),
        ));
    }
}

/// Returns the attempts so far if the request is due again, and why the log is not shipped.
fn follow(
    draft: &mut Draft<'_>,
    request: &Request<Shipping>,
) -> (Option<Attempts>, Option<String>) {
    let member = draft.names.of(request.call.member);
    let message = match &request.reply {
        Reply::Pending => last_error(draft),
        Reply::Received(report) if !report.problem.is_empty() => {
            let now = Time(draft.now);
            draft.record_backup(|known| _ = known.unshipped_since.get_or_insert(now));
            Some(format!(
                "log shipping from {member} is failing: {}",
                report.problem
            ))
        }
        Reply::Received(report) if report.is_starting => {
            match draft.is_due_at(report.since + START_MAX) {
                true => Some(format!(
                    "log shipping from {member} has not started yet: it is writing the base backup"
                )),
                false => last_error(draft),
            }
        }
        Reply::Received(report) if !report.behind.is_zero() => Some(format!(
            "log shipping from {member} is more than a minute behind: uploads are slower than writes"
        )),
        Reply::Received(report) => {
            let was_unshipped = draft.plan.backup().unshipped_since.is_some();
            if was_unshipped && !draft.is_due_at(report.since + PROBATION) {
                return (None, last_error(draft));
            }
            draft.record_backup(|known| known.unshipped_since = None);
            let is_due = draft.is_due_at(request.sent_at + REPEAT);
            return (is_due.then(Attempts::default), None);
        }
        Reply::Failed(failure) => {
            // Do not report a member that is only restarting.
            let is_long = failures(request, failure) > 2;
            let message = format!("log shipping from {member} is failing: {}", failure.message);
            let message = is_long.then_some(message).or_else(|| last_error(draft));
            return (retry(draft, request, failure), message);
        }
    };
    (None, message)
}

/// Returns the last reported shipping error. It remains until a member ships successfully.
fn last_error(draft: &Draft<'_>) -> Option<String> {
    draft.plan.backup().unshipped_since?;
    let known = &draft.recorded.conditions;
    message(known, ConditionType::BackupReady, Reason::LogNotShipped).map(str::to_owned)
}

/// Stops the shipper, then removes it from status.
pub fn stop(draft: &mut Draft<'_>) {
    draft.record_backup(|known| known.unshipped_since = None);
    let Some(member) = draft.plan.backup().shipper else {
        return;
    };
    let pod = draft.observed.pod_of(member);
    let request = latest(&draft.requests().shipping, &Subject::NoLog);
    let request = request.filter(|last| last.call.member == member);
    let has_stopped = request.is_some_and(|request| request.reported().is_some());
    if has_stopped || !pod.is_some_and(|pod| pod.runs()) {
        return draft.record_backup(|known| known.shipper = None);
    }
    let due = match request {
        None => Some(Attempts::default()),
        Some(request) => request.failure().and_then(|it| retry(draft, request, it)),
    };
    if let Some(attempts) = due {
        let call = Call::first(Subject::NoLog, member);
        draft.act(BackupAction::StopShipping(Call { attempts, ..call }));
    }
}
