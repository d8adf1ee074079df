//! Changes who is a member: scales, and replaces lost voters. New members join as learners, and one joint change makes
//! them voters. A removed member first leaves the configuration, then its volume is retired, then its pod is deleted.
//!
//! Only the leader's committed configuration says who is a member; pods never change it. Every operation can
//! be undone until its joint change is issued. The wanted size comes before the health of members: a scale-in
//! removes lost members first, and then there is nothing to replace.

use crds::job::Job;

use super::change::{drop_learners, set_voters};
use super::draft::Draft;
use super::waiting::Waiting;
use super::{budget, replace, scale};

/// Begins or ends an operation. This comes before the phases that read the roster, so that they use the one
/// that status records.
pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving().filter(|it| !it.raft.membership.is_joint()) else {
        return;
    };
    let is_over = match &draft.job().cloned() {
        Some(Job::ScaleOut(step)) => scale::is_out_over(draft, leader, step),
        Some(Job::ScaleIn(step)) => scale::is_in_over(draft, leader, step),
        Some(Job::Replace(old, step)) => replace::is_over(draft, leader, *old, step),
        Some(_) => false,
        None if draft.is_changing() => false,
        None if draft.replicas() == leader.voters().len() => return replace::begin(draft, &leader),
        None => return scale::begin(draft, &leader),
    };
    if is_over {
        // `retirement` retires the volumes of members that never joined.
        draft.finish();
    }
}

/// Takes the next step of the operation in flight, after `healing` has requested the pods that it needs.
pub fn change(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    let Some(leader) = draft.leader else {
        draft.wait(Waiting::Leader);
        return replace::explain_alone(draft);
    };
    if leader.raft.membership.is_joint() {
        // The leader or its caller was lost between the two halves of a change. Raft completes it when the same
        // change is requested again.
        draft.wait(Waiting::JointConfiguration);
        if budget::is_closed(draft) {
            set_voters(draft, &leader, leader.voters().clone());
        }
        return;
    }
    match &draft.job().cloned() {
        Some(Job::ScaleOut(step)) => scale::add(draft, leader, step),
        Some(Job::ScaleIn(step)) => scale::remove(draft, leader, step),
        Some(Job::Replace(old, step)) => replace::advance(draft, leader, *old, step),
        Some(_) => {}
        None => {
            // No operation claims these learners, because status was lost. A new one gets other members.
            if draft.is_changing() {
                drop_learners(draft, &leader);
            }
            replace::explain(draft, &leader);
        }
    }
}
