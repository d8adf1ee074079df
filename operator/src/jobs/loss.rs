//! Decides whether a member is lost, and why. Unknown is not lost: only the leader's report, the member's
//! volume object and the member's report on its own disk count.

use std::time::Duration;

use crds::MemberId;
use crds::cluster::OnDrain;
use crds::duration;
use crds::status::{Health, MemberStatus};
use jiff::Timestamp;

use crate::jobs::draft::Draft;
use crate::world::{Leader, Life, Observed, Phase, VolumeState};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The leader does not reach the member.
    Silent,
    /// The member's volume is gone, or was replaced by another one of the same name.
    VolumeGone,
    /// The member's volume is labelled retired, although the member was not removed.
    VolumeRetired,
    /// The member has found an empty directory instead of its data.
    Emptied,
    /// The member refuses its own disk.
    Damaged,
}

/// Returns why a member is lost, if it is. A member that is in no configuration and never had a volume is not.
/// `volume_uid` is the UID of the one volume that the member was seen with.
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
}

/// Returns what is wrong with the volume object of a member that has had one.
pub fn volume(observed: &Observed, member: MemberId, volume_uid: Option<&str>) -> Option<Loss> {
    let Some(volume) = observed.volume_of(member) else {
        return Some(Loss::VolumeGone);
    };
    let is_another = volume_uid.is_some_and(|uid| uid != volume.uid);
    // A volume that is being deleted exists as long as a pod uses it.
    let is_going = volume.life == Life::Deleting && observed.pod_of(member).is_none();
    if is_another || is_going {
        Some(Loss::VolumeGone)
    } else if volume.state == VolumeState::Retired {
        Some(Loss::VolumeRetired)
    } else {
        None
    }
}

/// Returns what is wrong with the disk of a member that was once formatted, according to the member.
pub fn disk(observed: &Observed, member: MemberId) -> Option<Loss> {
    match observed.phase_of(member)? {
        Phase::Blank => Some(Loss::Emptied),
        Phase::Damaged => Some(Loss::Damaged),
        _ => None,
    }
}

/// Whether the leader cannot reach a member. One that is too old for the store does not count: it runs without
/// Raft, and needs only another image.
fn is_silent(observed: &Observed, leader: &Leader<'_>, member: MemberId) -> bool {
    let is_too_old = matches!(observed.phase_of(member), Some(Phase::TooOld { .. }));
    !is_too_old && leader.raft.peers.get(&member) == Some(&Health::Unreachable)
}

/// Returns since when a member is lost. None if it is not. `known` is what status says of the member: the time is
/// recorded in the pass that first sees the loss.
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
    Some(since.map_or_else(|| begins(now), |since| since.0))
}

/// Returns when a loss that is first seen now began, in whole seconds, as status stores it. The time is
/// rounded up, so that a wait that starts then is never too short.
pub fn begins(now: Timestamp) -> Timestamp {
    let is_whole = now.subsec_nanosecond() == 0;
    Timestamp::from_second(now.as_second() + i64::from(!is_whole)).unwrap_or(now)
}

impl Draft<'_> {
    /// Returns why a member cannot do its work. None if it can, or if that is unknown.
    pub fn loss(&self, leader: &Leader<'_>, member: MemberId) -> Option<Loss> {
        of(self.observed, leader, member, self.recorded_volume(member))
    }

    pub fn lost_since(&self, leader: &Leader<'_>, member: MemberId) -> Option<Timestamp> {
        let known = self.known(member);
        since(self.observed, leader, member, known, self.now)
    }

    /// Whether a lost member is due for its replacement. If only time is missing, the plan wakes then.
    pub fn is_lost_for_good(&mut self, leader: &Leader<'_>, member: MemberId) -> bool {
        let since = self.lost_since(leader, member);
        since.is_some_and(|since| self.has_come(self.due(member, since)))
    }

    /// Returns when a voter that is lost since `since` is replaced.
    pub fn due(&self, member: MemberId, since: Timestamp) -> Timestamp {
        let is_drained = self.cluster.spec.replacement.on_drain == OnDrain::Replace
            && self.observed.is_without_node(member);
        if is_drained {
            return since;
        }
        let after = duration::seconds(&self.cluster.spec.replacement.after);
        let after = after.map(Duration::from_secs);
        let due = after.and_then(|after| since.checked_add(after).ok());
        due.unwrap_or(Timestamp::MAX)
    }
}
