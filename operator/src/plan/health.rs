//! Judges each member's health, and whether the store can commit. Conditions, the PDB and replacements all read this one
//! value, so they cannot disagree.
//!
//! A member is lost only on evidence: the leader's report, its PVC, or its own report about its disk. A member in an
//! unknown state is never treated as lost.

use std::collections::{BTreeMap, BTreeSet};

use crds::catch_up::{CatchUp, CatchUpState};
use crds::status::{Health, MemberStatus};
use crds::{ConditionType, MemberId, Reason, TaskStoreClusterStatus, conditions};
use jiff::Timestamp;

use super::loss::{self, LossTimer, Verdict};
use crate::world::{Leader, Observed, Phase, Pod, VolumeState, quorum};

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    Fine,
    /// Slow disks are stalled too, so this does not say that the member acknowledges nothing.
    Stalled,
    Hung,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberHealth {
    pub state: Health,
    pub catch_up: Option<CatchUp>,
    pub disk: Disk,
    pub verdict: Verdict,
    pub timer: Option<LossTimer>,
}

impl MemberHealth {
    const UNKNOWN: Self = Self {
        state: Health::Unknown,
        catch_up: None,
        disk: Disk::Fine,
        verdict: Verdict::NotLost,
        timer: None,
    };

    pub fn is_healthy(&self) -> bool {
        self.state == Health::CaughtUp && self.disk == Disk::Fine
    }

    pub fn is_lost(&self) -> bool {
        self.verdict == Verdict::Lost
    }

    /// `None` unless the member is confirmed to be lost now.
    pub fn lost_since(&self) -> Option<Timestamp> {
        Some(self.timer.filter(|_| self.is_lost())?.since)
    }
}

/// Why the store cannot commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitStall {
    HungDisks,
    ReportedBy(MemberId),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreHealth {
    members: BTreeMap<MemberId, MemberHealth>,
    pub commit_stall: Option<CommitStall>,
}

impl StoreHealth {
    pub fn of(
        recorded: &TaskStoreClusterStatus,
        observed: &Observed,
        leader: Option<Leader<'_>>,
        now: Timestamp,
    ) -> Self {
        let evidence = Evidence {
            recorded,
            observed,
            leader,
        };
        let members = evidence.members().into_iter();
        let mut members = BTreeMap::from_iter(members.map(|id| (id, evidence.member(id))));
        let commit_stall = evidence.commit_stall();
        let is_healthy = |voter| members.get(&voter).is_some_and(MemberHealth::is_healthy);
        let has_healthy_quorum =
            leader.is_some_and(|it| quorum::is_quorum(&it.raft.membership, is_healthy));
        for (id, member) in &mut members {
            member.verdict = match evidence.fault(*id, member) {
                Fault::None => Verdict::NotLost,
                Fault::Down if commit_stall.is_none() => Verdict::Lost,
                // Without a healthy quorum, the cause is not this member, and a new one would do no better.
                Fault::Sick if commit_stall.is_none() && has_healthy_quorum => Verdict::Lost,
                Fault::Down | Fault::Sick | Fault::Unknown => Verdict::Unconfirmed,
            };
            member.timer = LossTimer::next(evidence.before(*id), member.verdict, now);
        }
        Self {
            members,
            commit_stall,
        }
    }

    pub fn member(&self, id: MemberId) -> &MemberHealth {
        self.members.get(&id).unwrap_or(&MemberHealth::UNKNOWN)
    }

    pub fn members(&self) -> impl Iterator<Item = (MemberId, &MemberHealth)> {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    pub fn can_commit(&self) -> bool {
        self.commit_stall.is_none()
    }
}

/// What speaks against one member, whatever the state of the others.
enum Fault {
    None,
    Unknown,
    /// The member's disk is stalled, or it is too slow to catch up.
    Sick,
    /// The leader cannot reach the member, or its data is gone.
    Down,
}

struct Evidence<'a> {
    recorded: &'a TaskStoreClusterStatus,
    observed: &'a Observed,
    leader: Option<Leader<'a>>,
}

impl Evidence<'_> {
    fn members(&self) -> BTreeSet<MemberId> {
        let mut all = self
            .leader
            .map(|it| it.raft.membership.members())
            .unwrap_or_default();
        all.extend(self.recorded.members.iter().map(|it| it.id));
        all.extend(self.observed.volumes.values().map(|it| it.member));
        all
    }

    fn before(&self, id: MemberId) -> Option<&MemberStatus> {
        self.recorded.members.iter().find(|it| it.id == id)
    }

    fn leader_says(&self, id: MemberId, health: Health) -> bool {
        self.leader
            .is_some_and(|it| it.raft.peers.get(&id) == Some(&health))
    }

    /// The stream to a lagging member opens after the leader's report. Until then, status knows its disk best.
    fn disk(&self, id: MemberId) -> Disk {
        let reported = self
            .observed
            .report_of(id)
            .map(|it| (it.is_sync_hung, it.is_disk_stalled));
        let before = self
            .before(id)
            .filter(|_| self.leader_says(id, Health::Lagging));
        match reported.or(before.map(|it| (it.disk_hung, it.disk_stalled))) {
            Some((true, _)) => Disk::Hung,
            Some((_, true)) => Disk::Stalled,
            _ => Disk::Fine,
        }
    }

    fn member(&self, id: MemberId) -> MemberHealth {
        let (before, disk) = (self.before(id), self.disk(id));
        let (state, catch_up) = match (self.state(id), before) {
            // The leader hears a member only now and then while its disk blocks Raft.
            (Health::Unreachable, Some(before))
                if disk != Disk::Fine && before.health == Health::Lagging =>
            {
                (before.health, before.catch_up.as_ref())
            }
            (state, _) => (
                state,
                self.leader.and_then(|it| it.raft.catching_up.get(&id)),
            ),
        };
        MemberHealth {
            state,
            catch_up: catch_up.cloned(),
            disk,
            ..MemberHealth::UNKNOWN
        }
    }

    /// Precedence: the member's report of an unusable or blank volume, the leader's report, the member's phase.
    fn state(&self, id: MemberId) -> Health {
        let before = self.before(id).map(|it| it.health);
        let by_leader = self.leader.and_then(|leader| {
            // Status and the PDB must not flap, so a member stays caught up through brief lag.
            let is_brief =
                before == Some(Health::CaughtUp) && leader.raft.briefly_lagging.contains(&id);
            match id == leader.id || is_brief {
                true => Some(Health::CaughtUp),
                false => leader.raft.peers.get(&id).copied(),
            }
        });
        let volume = self.observed.volume_of(id).map(|volume| volume.state);
        match (self.observed.phase_of(id), by_leader) {
            (Some(Phase::Damaged), _) => Health::Damaged,
            (Some(Phase::TooOld { .. }), _) => Health::TooOld,
            (Some(Phase::Blank), _) if volume == Some(VolumeState::Formatted) => Health::Blank,
            (Some(Phase::Blank), _) => Health::Starting,
            (_, Some(health)) => health,
            (Some(Phase::Starting | Phase::Empty | Phase::Recovering), None) => Health::Starting,
            // A leader election must not flip the health of a serving member.
            (Some(Phase::Serving), None) => before.unwrap_or(Health::Starting),
            (_, None) => Health::Unknown,
        }
    }

    fn fault(&self, id: MemberId, member: &MemberHealth) -> Fault {
        let Some(Leader { raft, .. }) = self.leader else {
            return Fault::Unknown;
        };
        let (observed, is_member) = (self.observed, raft.membership.contains(id));
        let volume_uid = self.before(id).and_then(|it| it.pvc_uid.as_deref());
        if !is_member && volume_uid.is_none() {
            return Fault::None;
        }
        if loss::volume(observed, id, volume_uid).is_some()
            || is_member && loss::disk(observed, id).is_some()
        {
            return Fault::Down;
        }
        // A learner may take its time, because its successor would start from nothing.
        let is_learner = raft.membership.learners.contains(&id);
        let is_advancing = is_learner && raft.advancing.contains(&id);
        let is_replaying = is_learner && observed.phase_of(id) == Some(Phase::Starting);
        let progress = raft.catching_up.get(&id).map(|it| it.state);
        // A member that is too old for the store is also unreachable, but needs a newer image, not a replacement.
        let is_silent = self.leader_says(id, Health::Unreachable) && member.state != Health::TooOld;
        // A leader is neither of these. It is never judged, because only it reads for claims.
        let is_behind = is_silent || progress.is_some();
        match member.disk {
            Disk::Fine | Disk::Stalled if is_advancing => Fault::None,
            Disk::Fine if is_replaying => Fault::Unknown,
            Disk::Fine if is_silent => Fault::Down,
            Disk::Fine if progress == Some(CatchUpState::TooSlow) && !is_learner => Fault::Sick,
            Disk::Fine => Fault::None,
            Disk::Stalled | Disk::Hung if is_behind && observed.report_of(id).is_some() => {
                Fault::Sick
            }
            Disk::Stalled | Disk::Hung => Fault::Unknown,
        }
    }

    /// A stall outlasts the leader, which comes and goes while disks hang. One that only a leader without a quorum
    /// reports is an ordinary quorum loss.
    fn commit_stall(&self) -> Option<CommitStall> {
        let (observed, leader) = (self.observed, self.leader);
        let membership = leader
            .map(|it| &it.raft.membership)
            .or(self.recorded.membership.as_ref())?;
        let voters = || membership.voters.union(&membership.joint).copied();
        let before = conditions::message(
            &self.recorded.conditions,
            ConditionType::Ready,
            Reason::CannotCommit,
        );
        let continues = leader.is_none() && before.is_some();
        let is_hung = |voter| self.disk(voter) == Disk::Hung;
        // An idle leader has no entry that could wait, so the voters are counted too.
        let can_acknowledge = |voter| {
            let is_up = match leader {
                Some(leader) => leader.is_alive(voter) && !leader.is_sending_snapshot(voter),
                None => observed.pod_of(voter).is_some_and(Pod::is_up),
            };
            is_up && !is_hung(voter)
        };
        if voters().any(is_hung) && (continues || !quorum::is_quorum(membership, can_acknowledge)) {
            return Some(CommitStall::HungDisks);
        }
        let mut leaders =
            voters().filter(|voter| continues || leader.is_some_and(|it| it.id == *voter));
        let stalled = leaders.find(|it| {
            observed
                .report_of(*it)
                .is_some_and(|it| it.is_commit_stalled)
        });
        stalled.map(CommitStall::ReportedBy)
    }
}
