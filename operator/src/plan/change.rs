//! Steps shared by all operations that change the Raft membership.

use std::collections::BTreeSet;

use crds::MemberId;

use super::draft::Draft;
use super::waiting::Waiting;
use crate::actions::MemberAction;
use crate::world::{Leader, Lifecycle, VolumeState};

/// A membership change and the leader that performs it. A scale-out only adds members, a scale-in only removes them,
/// and a replacement does both.
pub struct Change<'a> {
    pub leader: Leader<'a>,
    pub new: &'a [MemberId],
    pub old: &'a [MemberId],
}

impl<'a> Change<'a> {
    pub fn new(leader: Leader<'a>, new: &'a [MemberId], old: &'a [MemberId]) -> Self {
        Self { leader, new, old }
    }

    /// Whether the new members are voters and the old ones are gone.
    pub fn is_done(&self) -> bool {
        self.voters() == *self.leader.voters()
    }

    pub fn voters(&self) -> BTreeSet<MemberId> {
        let mut voters = self.leader.voters().clone();
        voters.retain(|voter| !self.old.contains(voter));
        voters.extend(self.new);
        voters
    }

    /// Whether a quorum of the resulting voters is alive. If not, records a wait.
    pub fn can_commit(&self, draft: &mut Draft<'_>) -> bool {
        let shortage = self.leader.shortage(&self.voters());
        if let Some((alive, needed)) = shortage {
            draft.wait(Waiting::QuorumForRemoval { alive, needed });
        }
        shortage.is_none()
    }
}

/// Requests the joint consensus change. If it would remove the leader, transfers leadership instead and returns false.
pub fn set_voters(draft: &mut Draft<'_>, leader: &Leader<'_>, voters: BTreeSet<MemberId>) -> bool {
    let stays = voters.contains(&leader.id);
    match stays {
        true => draft.act(MemberAction::SetVoters(leader.guard(), voters)),
        // A learner cannot lead.
        false => transfer_leader(draft, leader, &(&voters & leader.voters())),
    }
    stays
}

pub fn drop_learners(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let members = leader.raft.membership.learners.iter().copied().collect();
    draft.act(MemberAction::RemoveLearners(leader.guard(), members));
}

/// Whether a removed member can never start again: its volume is retired or gone, and so is its pod. Objects
/// that are being deleted count as gone.
pub fn is_gone(draft: &Draft<'_>, member: MemberId) -> bool {
    let volume = draft.observed.volume_of(member);
    volume.is_none_or(|it| it.state == VolumeState::Retired || it.lifecycle == Lifecycle::Deleting)
        && draft.observed.present_pod(member).is_none()
}

/// Transfers leadership to the oldest remaining voter that is caught up and not fenced. Members on draining nodes are
/// the last choice, because they would have to transfer it again.
pub fn transfer_leader(draft: &mut Draft<'_>, leader: &Leader<'_>, remaining: &BTreeSet<MemberId>) {
    let (observed, from) = (draft.observed, leader.id);
    let can_lead = remaining.iter().copied().filter(|member| {
        *member != from
            && leader.is_caught_up(*member)
            && !observed.was_fenced(*member)
            && observed.present_pod(*member).is_some()
    });
    let Some(to) = can_lead.min_by_key(|member| observed.is_node_draining(*member)) else {
        return draft.wait(Waiting::NoSuccessor(from));
    };
    draft.wait(Waiting::HandOver { from, to });
    draft.act(MemberAction::TransferLeader(leader.guard(), to));
}
