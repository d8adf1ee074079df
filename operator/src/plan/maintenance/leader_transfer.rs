//! Transfers leadership ahead of a shutdown: when the leader's node is cordoned or tainted for removal, or its pod is
//! deleted.
//!
//! A standalone member gets SIGTERM at once and transfers leadership itself. In sidecar mode it gets SIGTERM only after
//! the app has exited, which may leave no time for that.

use crate::actions::{Action, MemberAction};
use crate::plan::change;
use crate::plan::draft::Draft;
use crate::world::{Lifecycle, Phase};

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving() else {
        return;
    };
    let observed = draft.observed;
    let pod = observed.pod_of(leader.id);
    let outlasts_its_pod =
        pod.is_some_and(|pod| pod.lifecycle == Lifecycle::Deleting && pod.app.is_some());
    let is_stopping = observed.phase_of(leader.id) == Some(Phase::Stopping);
    let is_requested =
        |action: &Action| matches!(action, Action::Member(MemberAction::TransferLeader(..)));
    if is_stopping || draft.plan.actions.iter().any(is_requested) {
        return;
    }
    let voters = leader.voters();
    if outlasts_its_pod && voters.len() > 1 {
        return change::transfer_leader(draft, &leader, voters);
    }
    // A running operation picks the next leader itself.
    if draft.operation().is_none() && observed.is_node_draining(leader.id) {
        let mut stay = voters.clone();
        stay.retain(|voter| !observed.is_node_draining(*voter));
        if !stay.is_empty() {
            change::transfer_leader(draft, &leader, &stay);
        }
    }
}
