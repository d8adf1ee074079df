//! All quorum arithmetic: who the leader is, and whether voters may change or go down.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::{Health, LogId, Membership};

use super::budget::Budget;
use super::member::Raft;
use super::object::Lifecycle;
use super::pod::{Pod, PodPhase};

pub fn needed(voters: usize) -> usize {
    voters / 2 + 1
}

pub fn is_reached(count: usize, voters: usize) -> bool {
    count >= needed(voters)
}

/// Whether the voters that `counts` accepts form a quorum. Joint consensus needs one in both voter sets.
pub fn is_quorum(membership: &Membership, counts: impl Fn(MemberId) -> bool) -> bool {
    let count = |half: &BTreeSet<MemberId>| half.iter().filter(|voter| counts(**voter)).count();
    let mut halves = [&membership.voters, &membership.joint].into_iter();
    halves.all(|half| half.is_empty() || is_reached(count(half), half.len()))
}

/// The leader, with its view of the other members.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Leader<'a> {
    pub id: MemberId,
    pub raft: &'a Raft,
}

/// Preconditions of a membership change. The leader rejects the change unless all of them still hold.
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

    pub fn is_sending_snapshot(&self, member: MemberId) -> bool {
        let progress = self.raft.catching_up.get(&member);
        progress.is_some_and(|it| it.percent.is_some())
    }

    /// A leader without a quorum is partitioned, and another member may have been elected.
    pub fn has_quorum(&self) -> bool {
        is_quorum(&self.raft.membership, |voter| self.is_alive(voter))
    }

    /// Returns (alive, needed) if too few of these voters are alive to commit a change to them. The old voters need no
    /// check, because a leader without their quorum is ignored.
    pub fn shortage(&self, voters: &BTreeSet<MemberId>) -> Option<(usize, usize)> {
        // A member that is far behind acknowledges nothing.
        let can_commit = |voter: &&MemberId| {
            self.is_alive(**voter) && !self.raft.catching_up.contains_key(voter)
        };
        let alive = voters.iter().filter(can_commit);
        let (alive, needed) = (alive.count(), needed(voters.len()));
        (alive < needed).then_some((alive, needed))
    }
}

impl Budget {
    /// Whether the voter set may change to `voters`: the PDB must be closed and select all their pods, and a quorum of
    /// them must be running. The leader's report is too stale to rely on alone.
    pub fn allows(&self, voters: &BTreeSet<MemberId>, pods: &[Pod]) -> bool {
        let counted = pods.iter().filter(|pod| pod.is_voter).count();
        let mut theirs = pods.iter().filter(|pod| voters.contains(&pod.member));
        let running = theirs
            .clone()
            .filter(|pod| pod.lifecycle == Lifecycle::Present && pod.phase == PodPhase::Running)
            .count();
        self.is_closed(counted)
            && is_reached(running, voters.len())
            && theirs.all(|pod| pod.is_voter)
    }

    /// Whether this voter may go down: the PDB must be closed, and every other voter must have a running pod that it
    /// selects. Those pods must also be Ready, unless this voter's pod is not.
    pub fn allows_down(&self, member: MemberId, voters: &BTreeSet<MemberId>, pods: &[Pod]) -> bool {
        let counted = pods.iter().filter(|pod| pod.is_voter).count();
        let of = |member| pods.iter().filter(move |pod| pod.member == member);
        let is_ready = of(member).any(|pod| pod.lifecycle == Lifecycle::Present && pod.ready);
        let is_up = |voter: &MemberId| {
            of(*voter).any(|pod| pod.is_up() && pod.is_voter && (pod.ready || !is_ready))
        };
        let mut others = voters.iter().filter(|voter| **voter != member);
        self.is_closed(counted) && others.all(is_up)
    }
}
