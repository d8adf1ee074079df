//! The reports of members about themselves and, while they lead, about the others.

use std::collections::BTreeMap;

use crds::MemberId;
use crds::destination::Lineage;
use crds::status::{Health, LogId, Membership, Restored};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// A status stream is open, and the member has sent a message on it.
    Connected,
    /// The operator tries to reach the member but has no connection.
    Silent,
    /// No stream is open, because the leader reports on this member. The member's own report is the last one
    /// that it sent.
    Unwatched,
}

/// The connection to one member, and its own last report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub link: Link,
    /// The box saves memory: there are thousands of members, and the leader reports on most of them.
    pub report: Option<Box<Report>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// A phase that only newer versions know. It is never acted on.
    Unknown,
    /// The member has just started and has not looked at its volume yet. What it reports about the volume is
    /// not valid.
    Starting,
    Blank,
    Empty,
    Recovering,
    Serving,
    Stopping,
    Damaged,
    /// The member's build supports feature levels up to `known`, but the store on its volume runs at
    /// `needed`.
    TooOld {
        known: u32,
        needed: u32,
    },
    Removed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub phase: Phase,
    pub member: MemberId,
    pub volume_uid: String,
    pub version: String,
    pub initialized: bool,
    /// Why the member refuses its own disk. Empty if it does not.
    pub damage: String,
    pub raft: Option<Raft>,
    /// The store that the volume belongs to. Set only if the member refuses the volume because it is of
    /// another store, member or claim; `raft` then says what is on it.
    pub stamped: Option<Lineage>,
    /// Progress of a member that fills its disk from a bucket.
    pub filled: Option<Filled>,
    pub is_disk_high_water: bool,
    /// Whether the member is fenced: it answers no client and never leads.
    pub is_fenced: bool,
    /// SHA-256 of each CA that the member trusts, in the order of the bundle that it has loaded.
    pub bundle: Vec<String>,
    /// The id of a key that has signed a token and that no issuer has shown to the member. Empty if there is none.
    pub unknown_key: String,
}

impl Report {
    /// Whether the member finds nothing on its disk but its own stamp.
    pub fn is_empty(&self) -> bool {
        matches!(self.phase, Phase::Blank | Phase::Empty) && !self.initialized
    }

    /// Whether a rewrite or a restore is done: the volume holds a store whose only voter is this member, and
    /// the store does not run yet.
    pub fn begins_alone(&self, member: MemberId) -> bool {
        let voters = self.raft.as_ref().map(|raft| &raft.membership.voters);
        self.phase == Phase::Recovering
            && self.member == member
            && self.initialized
            && voters.is_some_and(|voters| voters.iter().eq([&member]))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filled {
    /// The member is reading. `percent` counts in steps of ten, and is 1 after the first bytes.
    Reading { percent: u8 },
    /// The last try has failed, and the member waits for the next one.
    Failing(String),
    /// No try of this order can succeed.
    Refused(String),
    /// No try of this order can succeed: the bucket has this incarnation, which is not below the member's
    /// own.
    Outlived(u16),
    Done {
        restored: Box<Restored>,
        /// Whether the requested moment is later than everything that the bucket holds.
        is_end: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Raft {
    pub term: u64,
    pub leads: bool,
    pub leader: Option<MemberId>,
    pub membership: Membership,
    /// Whether the member knows that `membership` is committed.
    pub is_committed: bool,
    /// `CaughtUp`, `Lagging`, `Unreachable` or `Unknown`: a leader knows nothing of the disk.
    pub peers: BTreeMap<MemberId, Health>,
    /// Where the member's log ends. Absent while the member leads a quorum, because load moves it then.
    pub reach: Option<Reach>,
    /// Feature level that the store runs at.
    pub feature_level: u32,
    /// Highest feature level that every member supports, according to the leader. 0 until the leader has
    /// heard from all members.
    pub feature_level_max: u32,
}

/// Where a log ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    pub last: LogId,
    /// Last index that is known to be committed. Acknowledged entries may have higher indexes.
    pub committed_index: u64,
}
