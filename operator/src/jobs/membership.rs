//! Changes who is a member: scales, and replaces lost voters. New members join as learners, and one joint change makes
//! them voters. A removed member first leaves the configuration, then its volume is retired, then its pod is deleted.
//!
//! ```text
//! ScaleOut  Reserve ▶ CreateMembers ▶ AddLearners ▶ CatchUp ▶ Promote              see `scale::joining`
//! ScaleIn   CloseBudget ▶ HandOver ▶ Remove ▶ Retire
//! Replace   Reserve ▶ CreateMembers ▶ AddLearners ▶ CatchUp ▶ HandOver ▶ Promote ▶ Retire
//! ```
//!
//! Only the leader's committed configuration says who is a member; pods never change it. Every operation can
//! be undone until its joint change is issued. The wanted size comes before the health of members: a scale-in
//! removes lost members first, and then there is nothing to replace.

use crds::status::OperationKind;

use super::budget;
use super::change::{Change, is_gone, transfer};
use super::draft::Draft;
use super::replace::{self, spread};
use super::scale::{self, joining};
use super::steps::ChangeStep;
use super::waiting::Waiting;
use crate::actions::MemberAction;
use crate::world::Leader;

/// Begins or ends an operation. This comes before the phases that read the roster, so that they use the one
/// that status records.
pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.leader.filter(|_| draft.identity.initialized) else {
        return;
    };
    let membership = &leader.raft.membership;
    if membership.is_joint() {
        return;
    }
    match draft.operation().cloned() {
        Some(known) => {
            if let Some(change) = Change::of(&known, leader) {
                review(draft, &change);
            }
        }
        None if draft.is_changing() => {}
        None if draft.replicas() == membership.voters.len() => replace::begin(draft, &leader),
        None => scale::begin(draft, &leader),
    }
}

/// Ends a change once the old members are gone, or if it is unwanted and nothing has to be undone.
fn review(draft: &mut Draft<'_>, change: &Change<'_>) {
    if change.is_made() {
        let withdrawn = &draft.observed.credentials.withdrawn;
        let replaced = change.operation.replaces;
        let are_gone = change.old.iter().all(|old| is_gone(draft, *old));
        if are_gone && replaced.is_none_or(|old| withdrawn.contains(&old)) {
            draft.finish();
        }
    } else if is_unwanted(draft, change) && joining::never_joined(change) {
        // `retirement` retires the volumes of members that never joined.
        spread::note_end(draft, change);
        draft.finish();
    }
}

fn is_unwanted(draft: &mut Draft<'_>, change: &Change<'_>) -> bool {
    match change.operation.kind {
        OperationKind::ScaleIn => scale::is_in_unwanted(draft, change),
        OperationKind::ScaleOut => scale::is_out_unwanted(draft, change),
        _ => replace::is_unwanted(draft, change),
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
        return finish_joint(draft, &leader);
    }
    match draft.operation().cloned() {
        Some(known) => {
            if let Some(change) = Change::of(&known, leader) {
                advance(draft, &change);
            }
        }
        None => {
            drop_leftover_learners(draft, &leader);
            replace::explain(draft, &leader);
        }
    }
}

fn advance(draft: &mut Draft<'_>, change: &Change<'_>) {
    if change.is_made() {
        return retire(draft, change);
    }
    let is_scale_in = change.operation.kind == OperationKind::ScaleIn;
    if !is_scale_in {
        let is_unwanted = is_unwanted(draft, change);
        if !joining::advance(draft, change, is_unwanted) {
            return;
        }
    }
    let voters = change.voters();
    if let Some((alive, needed)) = change.leader.shortage(&voters) {
        return draft.wait(Waiting::QuorumForRemoval { alive, needed });
    }
    if !budget::is_closed(draft) {
        return draft.step(ChangeStep::CloseBudget);
    }
    if change.old.contains(&change.leader.id) {
        draft.step(ChangeStep::HandOver);
        return transfer(draft, &change.leader, &voters);
    }
    if is_scale_in {
        draft.step(ChangeStep::Remove);
    }
    draft.act(MemberAction::SetVoters(change.leader.guard(), voters));
}

/// Leaves the volumes and pods of the old members to `retirement`. A lost member may have neither, and its certificate is
/// deleted here.
fn retire(draft: &mut Draft<'_>, change: &Change<'_>) {
    draft.step(ChangeStep::Retire);
    if let Some(old) = change.operation.replaces.filter(|old| is_gone(draft, *old)) {
        draft.withdraw_certificate(old);
    }
}

/// Completes a joint change that stopped halfway, because the leader or its caller was lost between the two
/// steps. Raft completes it when the same change is requested again. If a voter that leaves was elected
/// meanwhile, it hands over first.
fn finish_joint(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let voters = &leader.raft.membership.voters;
    draft.wait(Waiting::JointConfiguration);
    if !budget::is_closed(draft) {
        return;
    }
    if !voters.contains(&leader.id) {
        return transfer(draft, leader, voters);
    }
    draft.act(MemberAction::SetVoters(leader.guard(), voters.clone()));
}

/// Removes learners that no operation claims, because status was lost. An operation that still needs new
/// members begins anew.
fn drop_leftover_learners(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let members: Vec<_> = leader.raft.membership.learners.iter().copied().collect();
    if !members.is_empty() {
        draft.act(MemberAction::RemoveLearners(leader.guard(), members));
    }
}
