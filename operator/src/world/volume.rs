//! The members' volumes.

use crds::MemberId;

use super::object::{Life, Owner, Seen};

/// The stages in the life of a member's volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeState {
    /// The volume was never stamped with an identity, so its member is in no configuration.
    Unformatted,
    Formatted,
    /// The member was removed for good.
    Retired,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub cluster_id: String,
    pub member: MemberId,
    pub state: VolumeState,
    /// Whether the data is kept even if the spec asks to delete retired volumes.
    pub is_kept: bool,
    /// Whether the user has named this very claim to begin a store with.
    pub is_taken: bool,
    pub owner: Owner,
    pub life: Life,
    /// The storage that the spec asked for when the claim was made; see `volume_claim::asked`. None if an earlier
    /// version of the operator made it.
    pub asked: Option<String>,
    pub requested_bytes: u64,
    /// Size of the bound volume. Absent until the claim is bound.
    pub capacity_bytes: Option<u64>,
}

impl Volume {
    /// Whether a member may run on this volume, now and later.
    pub fn is_in_use(&self) -> bool {
        self.life == Life::Present && self.state != VolumeState::Retired
    }

    pub fn seen(&self) -> Seen {
        let (uid, version) = (self.uid.clone(), self.version.clone());
        Seen {
            member: self.member,
            uid,
            version,
        }
    }
}
