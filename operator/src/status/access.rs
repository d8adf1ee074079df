//! What the conditions say about access.

use crds::conditions::{State, get, is_true, remove};
use crds::names::credentials_secret;
use crds::{ConditionType, Reason, TaskStoreClusterStatus};

use super::view::View;
use crate::plan::reports::{AccessState, Condition, no, yes};
use crate::world::{cluster_name, default_access};

const KINDS: [ConditionType; 2] = [
    ConditionType::AccessReady,
    ConditionType::DefaultAccessReady,
];

/// Removes the conditions that do not apply, and returns the one that does, with its new value if there is one.
pub fn update(
    view: &View<'_>,
    status: &mut TaskStoreClusterStatus,
) -> Option<(ConditionType, Option<Condition>)> {
    let [own, default] = KINDS;
    let (kind, other) = match view.cluster.spec.access {
        Some(_) => (own, default),
        None => (default, own),
    };
    remove(&mut status.conditions, other);
    let state = view.plan.access_state.as_ref();
    let is_disabled = state.map_or_else(|| !is_enabled(view), |it| *it == AccessState::Open);
    if is_disabled {
        remove(&mut status.conditions, kind);
        return None;
    }
    // Otherwise a pause would add the condition to a standby, where nothing updates it.
    if state.is_none() && get(&status.conditions, kind).is_none() {
        return None;
    }
    let condition = state.map(|state| {
        let (reason, message) = state.condition(view.names);
        (State::from(*state == AccessState::Applied), reason, message)
    });
    Some((kind, condition))
}

/// The Ready condition of a store that has not got its first rules yet.
pub fn pending(view: &View<'_>, status: &TaskStoreClusterStatus) -> Option<Condition> {
    let conditions = &status.conditions;
    let is_pending = is_enabled(view)
        && view.plan.access_state.is_none()
        && !is_true(conditions, ConditionType::Ready)
        && KINDS.iter().all(|kind| get(conditions, *kind).is_none());
    is_pending.then(|| {
        no(
            Reason::RulesPending,
            "the access rules are not in effect yet",
        )
    })
}

/// The Degraded condition of a store that anyone may use, or whose tokens nobody can get.
pub fn degraded(view: &View<'_>) -> Option<Condition> {
    let secret = credentials_secret(cluster_name(view.cluster));
    if default_access::is_still_open(view.cluster) {
        let next = match &view.observed.credentials.default_secret {
            Some(problem) => format!("the Secret {secret} {problem}"),
            None => format!(
                "mount the Secret {secret} in its clients, because its next rolling update to this version closes it"
            ),
        };
        let message = format!(
            "anyone who can reach this store has full access; {next}; to decide now, set spec.defaultAccess"
        );
        return Some(yes(Reason::StillOpen, message));
    }
    let state = view.plan.access_state.as_ref();
    let state = state.filter(|it| matches!(it, AccessState::DefaultSecret(..)))?;
    let (reason, message) = state.condition(view.names);
    Some(yes(reason, message))
}

fn is_enabled(view: &View<'_>) -> bool {
    default_access::has_rules(view.cluster) && !default_access::is_still_open(view.cluster)
}
