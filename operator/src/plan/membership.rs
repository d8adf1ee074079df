//! Drives membership changes: scaling, and replacing lost or misplaced voters. New members join as learners and are
//! promoted in one joint consensus change. A removed member first leaves the membership, then its PVC is retired, then
//! its pod is deleted.
//!
//! The leader's committed membership is the only source of truth; pods never change it. An operation can be rolled back
//! until its joint change is issued.

use crds::job::Job;

use super::change::{drop_learners, set_voters};
use super::draft::Draft;
use super::waiting::Waiting;
use super::{budget, replace, scale};
use crate::world::Leader;

/// Ends a change that has completed or has been rolled back.
pub fn review(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving().filter(|it| !it.raft.membership.is_joint()) else {
        return;
    };
    let is_over = match &draft.job().cloned() {
        Some(Job::ScaleOut(step)) => {
            let yields = blocks_replacement(draft, &leader);
            scale::is_out_over(draft, leader, step, yields)
        }
        Some(Job::ScaleIn(step)) => scale::is_in_over(draft, leader, step),
        Some(Job::Replace(old, step)) => replace::is_over(draft, leader, *old, step),
        _ => false,
    };
    if is_over {
        // `retirement` retires the volumes of members that never joined.
        draft.finish();
    }
}

/// Advances the running operation, after `healing` has requested the pods that it needs.
pub fn change(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    let Some(leader) = draft.leader else {
        draft.wait(Waiting::Leader);
        return replace::explain_alone(draft);
    };
    if leader.raft.membership.is_joint() {
        // The leader or its caller failed between the two phases of a joint change. Requesting the same change again
        // completes it.
        draft.wait(Waiting::JointConfiguration);
        if budget::is_closed(draft) {
            set_voters(draft, &leader, leader.voters().clone());
        }
        return;
    }
    match &draft.job().cloned() {
        Some(Job::ScaleOut(step)) => {
            let yields = blocks_replacement(draft, &leader);
            scale::add(draft, leader, step, yields);
        }
        Some(Job::ScaleIn(step)) => scale::remove(draft, leader, step),
        Some(Job::Replace(old, step)) => replace::advance(draft, leader, *old, step),
        Some(_) => {}
        None => {
            // These learners belong to no operation, because the status was lost. A new operation reserves new IDs.
            if draft.is_changing() {
                drop_learners(draft, &leader);
            }
            replace::explain(draft, &leader);
        }
    }
}

/// A stuck scale-out is rolled back for a replacement, and starts again after it.
fn blocks_replacement(draft: &mut Draft<'_>, leader: &Leader<'_>) -> bool {
    draft.is_overdue() && replace::is_due(draft, leader)
}
