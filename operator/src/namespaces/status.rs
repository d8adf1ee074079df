//! Computes the conditions and errors of a resource.

use crds::conditions::{self, Kstatus, set_phase};
use crds::namespace::{ERRORS_MAX, ItemError};
use crds::{ConditionType, Reason, TaskStoreNamespaceStatus};
use jiff::{SignedDuration, Timestamp};

#[derive(Debug, PartialEq, Eq)]
pub enum State {
    Applied,
    /// The store takes no changes, and that is intended.
    Suspended(Reason, String),
    Waiting(Reason, String),
    /// The store did not respond, which says nothing about the items.
    Unavailable(String),
    Rejected(Vec<ItemError>),
    /// All other items are applied.
    ItemsWaiting(Vec<ItemError>),
}

/// `ca_problem` is why the CA could not be published. It is reported if there is nothing else to report.
pub fn report(
    status: &mut TaskStoreNamespaceStatus,
    state: State,
    ca_problem: Option<(Reason, String)>,
    generation: Option<i64>,
    now: Timestamp,
) {
    // Otherwise a failover would rewrite every resource twice.
    if matches!(state, State::Unavailable(_)) && has_verdict(status, generation) {
        return;
    }
    status.errors.clear();
    let (kstatus, reason, message) = match (state, ca_problem) {
        (State::Rejected(errors), _) => (
            Kstatus::Stalled,
            Reason::ItemsRejected,
            set_errors(status, errors),
        ),
        (State::ItemsWaiting(errors), _) => {
            let kstatus = if has_waited(status, now) {
                Kstatus::Stalled
            } else {
                Kstatus::InProgress
            };
            (kstatus, Reason::ItemsWaiting, set_errors(status, errors))
        }
        (State::Waiting(reason @ Reason::NotGranted, message), _) if has_waited(status, now) => {
            (Kstatus::Stalled, reason, message)
        }
        (State::Waiting(reason, message), _) => (Kstatus::InProgress, reason, message),
        (State::Unavailable(message), _) => {
            (Kstatus::InProgress, Reason::WaitingForLeader, message)
        }
        (_, Some((reason, message))) => match reason.needs_intervention() {
            true => (Kstatus::Stalled, reason, message),
            false => (Kstatus::InProgress, reason, message),
        },
        (State::Suspended(reason, message), None) => (Kstatus::Current, reason, message),
        (State::Applied, None) => {
            let mut message = "the store has the declared queues and schedules".to_owned();
            match &status.paused_schedules[..] {
                [] => {}
                [only] => message += &format!("; schedule {only} is paused"),
                all => message += &format!("; {} schedules are paused", all.len()),
            }
            (Kstatus::Current, Reason::Applied, message)
        }
    };
    status.observed_generation = generation;
    let now = crds::time::whole_seconds(now.as_millisecond());
    set_phase(
        &mut status.conditions,
        kstatus,
        reason,
        &message,
        generation,
        &now,
    );
}

/// A grant in the same commit may be synced a little later, and a queue may drain.
fn has_waited(status: &TaskStoreNamespaceStatus, now: Timestamp) -> bool {
    let unready =
        conditions::get(&status.conditions, ConditionType::Ready).filter(|it| it.status != "True");
    unready.is_some_and(|it| it.last_transition_time.0 + SignedDuration::from_mins(5) <= now)
}

/// Whether the store has already judged this spec.
fn has_verdict(status: &TaskStoreNamespaceStatus, generation: Option<i64>) -> bool {
    let ready = conditions::get(&status.conditions, ConditionType::Ready);
    let reason = ready.and_then(|it| Reason::parse(&it.reason));
    status.observed_generation == generation
        && matches!(
            reason,
            Some(
                Reason::Applied
                    | Reason::ItemsRejected
                    | Reason::ItemsWaiting
                    | Reason::ServedElsewhere
            )
        )
}

/// Returns their summary.
fn set_errors(status: &mut TaskStoreNamespaceStatus, errors: Vec<ItemError>) -> String {
    let message = summary(&errors);
    status.errors = errors.into_iter().take(ERRORS_MAX).collect();
    message
}

fn summary(errors: &[ItemError]) -> String {
    let first = errors
        .first()
        .map(|it| match format!("{} {}", it.kind, it.name) {
            item if it.message.starts_with(&format!("{item} ")) => it.message.clone(),
            item => format!("{item}: {}", it.message),
        });
    match (first.unwrap_or_default(), errors.len().saturating_sub(1)) {
        (first, 0) => first,
        (first, more) => format!("{first} (and {more} more: see status.errors)"),
    }
}
