//! The ways in which a member loses its data, and the timer that says how long it has been lost.

use crds::MemberId;
use crds::status::MemberStatus;
use jiff::{SignedDuration, Timestamp};

use crate::world::{Lifecycle, Observed, Phase, VolumeState};

/// A timer survives this long without a confirmation, so that elections and pauses of other members do not restart it.
const UNCONFIRMED_MAX: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The PVC was deleted or recreated.
    VolumeGone,
    /// The PVC is labelled retired although the member was not removed.
    VolumeRetired,
    /// The member found an empty directory instead of its data.
    Emptied,
    /// The member cannot use its disk.
    Damaged,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    NotLost,
    /// The member may be lost, but nobody can tell now, or the store as a whole is unwell.
    Unconfirmed,
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossTimer {
    pub since: Timestamp,
    pub unconfirmed_since: Option<Timestamp>,
}

impl LossTimer {
    /// `before` is the member's entry in status.
    pub fn next(before: Option<&MemberStatus>, verdict: Verdict, now: Timestamp) -> Option<Self> {
        let running = before.and_then(|before| {
            let since = before.lost_since.as_ref()?.0;
            let unconfirmed_since = before.loss_unconfirmed_since.as_ref().map(|it| it.0);
            Some(Self {
                since,
                unconfirmed_since,
            })
        });
        let running = running.filter(|it| it.expires_at().is_none_or(|at| now < at));
        match verdict {
            Verdict::NotLost => None,
            Verdict::Unconfirmed => running.map(|it| Self {
                unconfirmed_since: it.unconfirmed_since.or(Some(round_up(now))),
                ..it
            }),
            Verdict::Lost => Some(Self {
                since: running.map_or(round_up(now), |it| it.since),
                unconfirmed_since: None,
            }),
        }
    }

    pub fn expires_at(&self) -> Option<Timestamp> {
        self.unconfirmed_since?.checked_add(UNCONFIRMED_MAX).ok()
    }
}

/// Rounds up to the whole seconds that status stores, so that a timeout starting then is never too short.
pub fn round_up(now: Timestamp) -> Timestamp {
    let is_whole = now.subsec_nanosecond() == 0;
    Timestamp::from_second(now.as_second() + i64::from(!is_whole)).unwrap_or(now)
}
