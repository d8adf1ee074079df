//! Failure detection. A member is lost only on evidence: the leader's report, its PVC, or its own report about its
//! disk. A member in an unknown state is never treated as lost.

use std::time::Duration;

use crds::MemberId;
use crds::catch_up::CatchUpState;
use crds::cluster::OnDrain;
use crds::duration;
use crds::status::{Health, MemberStatus};
use jiff::Timestamp;

use crate::plan::draft::Draft;
use crate::world::{Leader, Lifecycle, Observed, Phase, VolumeState, quorum};

/// A disk counts as stalled for 30 s after one slow call, which alone must not replace its member.
const STALLED_FOR_MIN: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The leader cannot reach the member.
    Silent,
    /// The PVC was deleted or recreated.
    VolumeGone,
    /// The PVC is labelled retired although the member was not removed.
    VolumeRetired,
    /// The member found an empty directory instead of its data.
    Emptied,
    /// The member cannot use its disk.
    Damaged,
    /// The member's disk is stalled, or it is too slow to catch up.
    Sick,
}

/// `volume_uid` is the member's recorded PVC. A member that never joined and never had a PVC cannot be lost.
fn of(
    observed: &Observed,
    leader: &Leader<'_>,
    member: MemberId,
    volume_uid: Option<&str>,
) -> Option<Loss> {
    let is_member = leader.raft.membership.contains(member);
    if !is_member && volume_uid.is_none() {
        return None;
    }
    volume(observed, member, volume_uid)
        .or_else(|| disk(observed, member).filter(|_| is_member))
        .or_else(|| is_silent(observed, leader, member).then_some(Loss::Silent))
        .or_else(|| is_sick(observed, leader, member).then_some(Loss::Sick))
}

/// Checks the PVC of a member that has had one.
pub fn volume(observed: &Observed, member: MemberId, volume_uid: Option<&str>) -> Option<Loss> {
    let Some(volume) = observed.volume_of(member) else {
        return Some(Loss::VolumeGone);
    };
    let is_another = volume_uid.is_some_and(|uid| uid != volume.uid);
    // A terminating PVC exists as long as a pod uses it.
    let is_terminating =
        volume.lifecycle == Lifecycle::Deleting && observed.pod_of(member).is_none();
    if is_another || is_terminating {
        Some(Loss::VolumeGone)
    } else if volume.state == VolumeState::Retired {
        Some(Loss::VolumeRetired)
    } else {
        None
    }
}

/// Checks a formatted member's own report about its disk.
pub fn disk(observed: &Observed, member: MemberId) -> Option<Loss> {
    match observed.phase_of(member)? {
        Phase::Blank => Some(Loss::Emptied),
        Phase::Damaged => Some(Loss::Damaged),
        _ => None,
    }
}

/// A member that is too old for the store is also unreachable over Raft, but needs a newer image, not a replacement.
fn is_silent(observed: &Observed, leader: &Leader<'_>, member: MemberId) -> bool {
    let is_too_old = matches!(observed.phase_of(member), Some(Phase::TooOld { .. }));
    !is_too_old && leader.raft.peers.get(&member) == Some(&Health::Unreachable)
}

/// Without a healthy quorum, the cause is not this member, and a new one would do no better. A leader is never judged,
/// because only it reads for claims. Nor is a slow learner, whose successor would start from nothing.
fn is_sick(observed: &Observed, leader: &Leader<'_>, member: MemberId) -> bool {
    let Some(progress) = leader.raft.catching_up.get(&member) else {
        return false;
    };
    let is_too_slow = progress.state == CatchUpState::TooSlow && leader.voters().contains(&member);
    let is_healthy = |voter| {
        (leader.is_caught_up(voter) || leader.raft.briefly_lagging.contains(&voter))
            && !observed.is_disk_stalled(voter)
    };
    (is_too_slow || observed.is_disk_stalled(member))
        && quorum::is_quorum(&leader.raft.membership, is_healthy)
}

/// Returns when the member was first seen as lost, if it is lost. `known` is its entry in status.
pub fn since(
    observed: &Observed,
    leader: &Leader<'_>,
    member: MemberId,
    known: Option<&MemberStatus>,
    now: Timestamp,
) -> Option<Timestamp> {
    let volume_uid = known.and_then(|known| known.pvc_uid.as_deref());
    of(observed, leader, member, volume_uid)?;
    let since = known.and_then(|known| known.lost_since.as_ref());
    Some(since.map_or_else(|| round_up(now), |since| since.0))
}

/// Rounds up to the whole seconds that status stores, so that a timeout starting then is never too short.
pub fn round_up(now: Timestamp) -> Timestamp {
    let is_whole = now.subsec_nanosecond() == 0;
    Timestamp::from_second(now.as_second() + i64::from(!is_whole)).unwrap_or(now)
}

impl Draft<'_> {
    /// `None` if the member is healthy or its state is unknown.
    pub fn loss(&self, leader: &Leader<'_>, member: MemberId) -> Option<Loss> {
        of(self.observed, leader, member, self.recorded_volume(member))
    }

    pub fn lost_since(&self, leader: &Leader<'_>, member: MemberId) -> Option<Timestamp> {
        let known = self.known(member);
        since(self.observed, leader, member, known, self.now)
    }

    /// Whether a lost member is due for replacement. If it is not due yet, schedules a requeue.
    pub fn is_due_for_replacement(&mut self, leader: &Leader<'_>, member: MemberId) -> bool {
        let since = self.lost_since(leader, member);
        since.is_some_and(|since| self.is_due_at(self.due(member, since)))
    }

    /// Returns when to replace a voter that has been lost since `since`.
    pub fn due(&self, member: MemberId, since: Timestamp) -> Timestamp {
        let is_drained = self.cluster.spec.replacement.on_drain == OnDrain::Replace
            && self.observed.is_unschedulable(member);
        if is_drained {
            return since;
        }
        let after = duration::seconds(&self.cluster.spec.replacement.after);
        let after = after.map(Duration::from_secs).map(|after| {
            match self.observed.is_disk_stalled(member) {
                true => after.max(STALLED_FOR_MIN),
                false => after,
            }
        });
        let due = after.and_then(|after| since.checked_add(after).ok());
        due.unwrap_or(Timestamp::MAX)
    }
}
