//! Judges quorums, and nothing else does: who leads, and whether voters may change or go down.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::{Health, LogId, Membership};

use super::budget::Budget;
use super::member::Raft;
use super::object::Life;
use super::pod::{Pod, PodPhase};

/// Returns how many of the voters a quorum needs.
pub fn needed(voters: usize) -> usize {
    voters / 2 + 1
}

/// Whether `count` of the voters are a quorum.
pub fn is_reached(count: usize, voters: usize) -> bool {
    count >= needed(voters)
}

/// Whether the voters that `counts` accepts are a quorum. During a joint change they must be one of both voter sets.
pub fn is_quorum(membership: &Membership, counts: impl Fn(MemberId) -> bool) -> bool {
    let count = |half: &BTreeSet<MemberId>| half.iter().filter(|voter| counts(**voter)).count();
    let mut halves = [&membership.voters, &membership.joint].into_iter();
    halves.all(|half| half.is_empty() || is_reached(count(half), half.len()))
}

/// The leading member, with what it reports about the others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Leader<'a> {
    pub id: MemberId,
    pub raft: &'a Raft,
}

/// The facts that a membership change was decided on. The leader refuses the change unless all still hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guard {
    pub leader: MemberId,
    pub term: u64,
    pub log_id: LogId,
}

impl<'a> Leader<'a> {
    pub fn voters(&self) -> &'a BTreeSet<MemberId> {
        &self.raft.membership.voters
    }

    pub fn guard(&self) -> Guard {
        let (term, log_id) = (self.raft.term, self.raft.membership.log_id);
        Guard {
            leader: self.id,
            term,
            log_id,
        }
    }

    /// Whether a member is the leader itself or a peer that the leader reaches.
    pub fn is_alive(&self, member: MemberId) -> bool {
        self.is_caught_up(member) || self.raft.peers.get(&member) == Some(&Health::Lagging)
    }

    pub fn is_caught_up(&self, member: MemberId) -> bool {
        member == self.id || self.raft.peers.get(&member) == Some(&Health::CaughtUp)
    }

    /// Whether the leader reaches a quorum. One that does not is cut off, and another member may lead.
    pub fn has_quorum(&self) -> bool {
        is_quorum(&self.raft.membership, |voter| self.is_alive(voter))
    }

    /// Returns how many of these voters are alive and how many must be, if a joint change to them could not commit.
    /// The old voters need no check, because a leader without their quorum does not count.
    pub fn shortage(&self, voters: &BTreeSet<MemberId>) -> Option<(usize, usize)> {
        let alive = voters.iter().filter(|voter| self.is_alive(**voter));
        let (alive, needed) = (alive.count(), needed(voters.len()));
        (alive < needed).then_some((alive, needed))
    }
}

impl Budget {
    /// Whether the voter set may change to `voters`. The budget must be closed for certain and select all
    /// pods of these voters, and a quorum of them must have a running pod. The leader's report alone is not
    /// enough, because it is a little older.
    pub fn allows(&self, voters: &BTreeSet<MemberId>, pods: &[Pod]) -> bool {
        let counted = pods.iter().filter(|pod| pod.is_voter).count();
        let mut theirs = pods.iter().filter(|pod| voters.contains(&pod.member));
        let running = theirs
            .clone()
            .filter(|pod| pod.life == Life::Present && pod.phase == PodPhase::Running)
            .count();
        self.is_closed_for_certain(counted)
            && is_reached(running, voters.len())
            && theirs.all(|pod| pod.is_voter)
    }

    /// Whether this voter may go down. The budget must be closed for certain, and every other voter must have
    /// a running pod that the budget selects. These pods must also be Ready, unless the pod that goes down is
    /// not Ready itself.
    pub fn spares(&self, member: MemberId, voters: &BTreeSet<MemberId>, pods: &[Pod]) -> bool {
        let counted = pods.iter().filter(|pod| pod.is_voter).count();
        let of = |member| pods.iter().filter(move |pod| pod.member == member);
        let is_ready = of(member).any(|pod| pod.life == Life::Present && pod.ready);
        let is_up = |voter: &MemberId| {
            of(*voter).any(|pod| pod.is_up() && pod.is_voter && (pod.ready || !is_ready))
        };
        let mut others = voters.iter().filter(|voter| **voter != member);
        self.is_closed_for_certain(counted) && others.all(is_up)
    }
}
