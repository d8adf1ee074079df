//! The conditions of a standby and of a sealed store. Neither serves, and neither is an outage.

use crds::conditions::{State, get, remove};
use crds::{ConditionType, Reason, TaskStoreClusterStatus};

use super::view::View;
use crate::plan::reports::{Condition, no, unknown};
use crate::world::Restore;

/// Adds TakeoverReady, and corrects the conditions that would report such a store as failed.
pub fn adjust(
    view: &View<'_>,
    status: &mut TaskStoreClusterStatus,
    updates: &mut Vec<(ConditionType, Condition)>,
) {
    // A recovery uses a standby, but the store is down until it ends.
    if status.standby.is_some() && status.predecessor.is_some() {
        return remove(&mut status.conditions, ConditionType::TakeoverReady);
    }
    let policy = view.cluster.spec.backup.as_ref();
    let is_allowed = policy.is_some_and(|policy| policy.allow_takeover);
    let takeover = view.plan.takeover.clone();
    let takeover = if status.standby.is_some() {
        standby(view, updates);
        let known = get(&status.conditions, ConditionType::TakeoverReady);
        if view.observed.restore == Some(Restore::Ended)
            && known.is_some_and(|it| it.status == "False")
        {
            // The pod of a rejected standby is deleted, but the reason still holds.
            return;
        }
        let message = "the standby's member has not reported; see the Progressing condition";
        Some(takeover.unwrap_or_else(|| unknown(Reason::NotObserved, message)))
    } else if let Some(successor) = &status.successor {
        let message = format!("cluster {successor} has taken over; this store rejects all clients");
        replace(updates, ConditionType::Ready, no(Reason::Sealed, &message));
        status.ready_replicas = 0;
        Some(no(Reason::Sealed, message))
    } else {
        let reported = view.leader.and_then(|it| view.observed.takeover(it.id));
        if let Some(problem) = reported.and_then(|it| it.failed_check.as_ref()) {
            let message = format!(
                "the store serves again once it can confirm in the bucket that no standby has taken over: {problem}; \
                 if you are sure of that, unset spec.backup.allowTakeover"
            );
            replace(
                updates,
                ConditionType::Ready,
                no(Reason::SuccessorUnknown, message),
            );
            status.ready_replicas = 0;
        }
        let message = "there is no leader to report it";
        takeover.or_else(|| is_allowed.then(|| unknown(Reason::NoLeader, message)))
    };
    match takeover.filter(|_| !view.is_hibernated()) {
        Some(condition) => updates.push((ConditionType::TakeoverReady, condition)),
        None => remove(&mut status.conditions, ConditionType::TakeoverReady),
    }
}

fn standby(view: &View<'_>, updates: &mut [(ConditionType, Condition)]) {
    use ConditionType::{Degraded, MembershipStable, Progressing, Quorate, Ready};
    let idle = no(
        Reason::Standby,
        "a standby does not serve or run Raft until it is promoted",
    );
    for kind in [Ready, Quorate, MembershipStable] {
        replace(updates, kind, idle.clone());
    }
    if !view
        .plan
        .waiting
        .iter()
        .any(|wait| wait.info(view.names).degrades)
    {
        replace(updates, Degraded, idle);
    }
    let is_settled = view.plan.waiting.is_empty()
        && view.failure.is_none()
        && view.observed.spec_violations.is_empty();
    if let Some((_, reason, message)) = view.plan.takeover.clone().filter(|_| is_settled) {
        replace(updates, Progressing, (State::False, reason, message));
    }
}

fn replace(updates: &mut [(ConditionType, Condition)], kind: ConditionType, condition: Condition) {
    if let Some(update) = updates.iter_mut().find(|(known, _)| *known == kind) {
        update.1 = condition;
    }
}
