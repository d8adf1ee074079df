//! A change of the members in flight, and the steps that several jobs share when they change members.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::{Operation, OperationKind};

use super::draft::Draft;
use super::steps::{ChangeStep, Steps};
use super::waiting::Waiting;
use crate::actions::MemberAction;
use crate::world::{Leader, Life, VolumeState};

/// An operation that changes who is a member, and the leader that carries it out. A scale-out only adds members, a
/// scale-in only removes some, and a replacement does both.
pub struct Change<'a> {
    pub leader: Leader<'a>,
    pub operation: &'a Operation,
    pub step: Option<ChangeStep>,
    pub new: &'a [MemberId],
    pub old: &'a [MemberId],
}

impl<'a> Change<'a> {
    /// Returns none if the operation changes no members.
    pub fn of(operation: &'a Operation, leader: Leader<'a>) -> Option<Self> {
        let members = operation.members.as_slice();
        let (new, old) = match operation.kind {
            OperationKind::ScaleOut => (members, &[][..]),
            OperationKind::ScaleIn => (&[][..], members),
            OperationKind::Replace => (members, operation.replaces.as_slice()),
            _ => return None,
        };
        Some(Self {
            leader,
            operation,
            step: ChangeStep::of(operation),
            new,
            old,
        })
    }

    /// Whether the joint change is done: the new members vote, and the old ones have left.
    pub fn is_made(&self) -> bool {
        let votes = |member: &MemberId| self.leader.raft.membership.voters.contains(member);
        let is_reserved = !self.operation.members.is_empty();
        is_reserved && self.new.iter().all(votes) && !self.old.iter().any(votes)
    }

    /// Returns the voters that the joint change leads to.
    pub fn voters(&self) -> BTreeSet<MemberId> {
        let mut voters = without(&self.leader.raft.membership.voters, self.old);
        voters.extend(self.new);
        voters
    }
}

pub fn without(voters: &BTreeSet<MemberId>, victims: &[MemberId]) -> BTreeSet<MemberId> {
    let remaining = voters.iter().filter(|voter| !victims.contains(voter));
    remaining.copied().collect()
}

/// Whether a removed member can never start again: its volume is retired or gone, and so is its pod. Objects
/// that are being deleted count as gone.
pub fn is_gone(draft: &Draft<'_>, member: MemberId) -> bool {
    let volume = draft.observed.volume_of(member);
    let pod = draft.observed.pod_of(member);
    volume.is_none_or(|it| it.state == VolumeState::Retired || it.life == Life::Deleting)
        && pod.is_none_or(|pod| pod.life == Life::Deleting)
}

/// Hands leadership over to one of the remaining voters.
pub fn transfer(draft: &mut Draft<'_>, leader: &Leader<'_>, remaining: &BTreeSet<MemberId>) {
    let from = leader.id;
    let Some(to) = successor(draft, leader, remaining) else {
        return draft.wait(Waiting::NoSuccessor(from));
    };
    draft.wait(Waiting::HandOver { from, to });
    draft.act(MemberAction::TransferLeader(leader.guard(), to));
}

/// Returns the oldest caught-up member that stays and may lead. A member whose node is about to be emptied would only
/// hand over again, so it is chosen only if there is no other.
fn successor(
    draft: &Draft<'_>,
    leader: &Leader<'_>,
    remaining: &BTreeSet<MemberId>,
) -> Option<MemberId> {
    let observed = draft.observed;
    let can_lead = remaining.iter().copied().filter(|member| {
        let pod = observed.pod_of(*member);
        *member != leader.id
            && leader.is_caught_up(*member)
            && !observed.was_fenced(*member)
            && pod.is_some_and(|pod| pod.life == Life::Present)
    });
    can_lead.min_by_key(|member| observed.must_move(*member))
}
