//! Status reports from members. The leader's report also covers its peers.

use std::collections::BTreeMap;

use crds::MemberId;
use crds::catch_up::CatchUp;
use crds::destination::Lineage;
use crds::split::Ownership;
use crds::status::{Health, LogId, Membership, Restored};
use settings::entry_name::EntryName;
use taskstore_proto::level::Level;

use super::capacity::{Capacity, DataUsage};
use super::standby::{StandbyReport, TakeoverReport};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// The stream is open and has delivered a report.
    Connected,
    /// The operator is trying to connect.
    Silent,
    /// The stream was closed because the leader reports on this member. Its last own report is kept.
    Unwatched,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub link: Link,
    /// The box saves memory: there are thousands of members, and the leader reports on most of them.
    pub report: Option<Box<Report>>,
    /// What keeps a silent member busy, according to its health port.
    pub slow_entry: Option<Box<EntryName>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// A phase that only newer versions know. It is never acted on.
    Unknown,
    /// The member has not read its volume yet, so the volume fields of its report are not valid.
    Starting,
    Blank,
    Empty,
    Recovering,
    Serving,
    Stopping,
    Damaged,
    /// The member's build supports feature levels up to `known`, but the store on its volume runs at `needed`.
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
    /// Why the member cannot use its disk. Empty if it can.
    pub damage: String,
    pub raft: Option<Raft>,
    /// Set if the member rejects the volume because it was formatted for another store, member or PVC. `raft` then
    /// describes the volume's contents.
    pub stamped: Option<Lineage>,
    pub restore_progress: Option<RestoreProgress>,
    pub takeover: Option<Box<TakeoverReport>>,
    /// Set once the store has taken part in a split.
    pub ownership: Option<Box<Ownership>>,
    /// Set only for a leader whose store has budgets.
    pub capacity: Option<Box<Capacity>>,
    pub is_disk_high_water: bool,
    pub is_disk_stalled: bool,
    pub is_sync_hung: bool,
    /// The member leads, and has committed nothing for 30 s although entries wait.
    pub is_commit_stalled: bool,
    /// The size of the file system, while its free space nears the high-water mark.
    pub low_disk_bytes: Option<u64>,
    /// The most data that a restore or a standby has to hold.
    pub source_usage: Option<DataUsage>,
    /// A fenced member serves no clients and never becomes leader.
    pub is_fenced: bool,
    /// SHA-256 of each CA that the member trusts, in the order of the bundle that it has loaded.
    pub bundle: Vec<String>,
    /// ID of a token signing key that the member has seen but does not know. Empty if there is none.
    pub unknown_key: String,
}

impl Report {
    /// Whether the disk is blank, or formatted but not initialized.
    pub fn is_empty(&self) -> bool {
        matches!(self.phase, Phase::Blank | Phase::Empty) && !self.initialized
    }

    /// Whether a rewrite or restore has finished: the volume holds a store with this member as its only voter, which is
    /// not running yet.
    pub fn is_sole_voter(&self, member: MemberId) -> bool {
        let voters = self.raft.as_ref().map(|raft| &raft.membership.voters);
        self.phase == Phase::Recovering
            && self.member == member
            && self.initialized
            && voters.is_some_and(|voters| voters.iter().eq([&member]))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreProgress {
    /// `percent` moves in steps of ten, and is 1 after the first bytes.
    Reading {
        percent: u8,
    },
    Standby(Box<StandbyReport>),
    /// The last attempt failed and will be retried.
    Failing(String),
    Rejected(String),
    /// The bucket already contains this incarnation, which is at least the member's own. The restore needs a higher
    /// one.
    IncarnationTaken(u16),
    Done {
        restored: Box<Restored>,
        /// The recovery target is later than everything in the bucket.
        is_end: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Raft {
    pub term: u64,
    pub leads: bool,
    pub leader: Option<MemberId>,
    pub membership: Membership,
    pub is_committed: bool,
    /// `CaughtUp`, `Lagging`, `Unreachable` or `Unknown`: a leader knows nothing of the disk.
    pub peers: BTreeMap<MemberId, Health>,
    /// The peers that have been `Lagging` for less than ten seconds.
    pub briefly_lagging: Vec<MemberId>,
    /// The other lagging peers.
    pub catching_up: BTreeMap<MemberId, CatchUp>,
    /// Those of them that have stored or applied something in the last 30 s, even on a stalled disk.
    pub advancing: Vec<MemberId>,
    /// `None` while the member leads a quorum, because it would change with every write.
    pub position: Option<LogPosition>,
    pub feature_level: Level,
    /// Highest feature level that every member supports, according to the leader. `UNKNOWN` until the leader has
    /// heard from all members.
    pub feature_level_max: Level,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPosition {
    pub last: LogId,
    /// Last index that is known to be committed. Acknowledged entries may have higher indexes.
    pub committed_index: u64,
}
