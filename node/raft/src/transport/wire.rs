//! The messages between members, and their conversion from and to openraft's types.
//!
//! No openraft type is ever serialized, only these structs. postcard is positional, so fields and variants
//! are only appended, and only together with a higher protocol version. Tests compare the bytes of every
//! message.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::TransferLeaderError::{LogNotFlushed, VoteChanged};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use taskstore_proto::level::Level;

use storage::codec::CodecError::{self, InvalidMembership};
use storage::types::{self, MemberId, MemberName, TypeConfig};

/// Every member with this version supports `Level::FIRST_SERVED`, so a quorum may raise a store to that level.
pub const VERSION_MIN: u16 = 4;
pub const VERSION_MAX: u16 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Lane {
    /// Heartbeats, votes, pre-votes and leadership transfers.
    Control,
    Append,
    Snapshot,
    Forward,
}

/// The first frame of the dialer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub version_min: u16,
    pub version_max: u16,
    pub cluster_id: String,
    pub incarnation: u32,
    pub from: MemberId,
    pub from_name: String,
    pub to: MemberId,
    pub lane: Lane,
}

/// The acceptor's reply, with the negotiated version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    pub version: u16,
    pub cluster_id: String,
    pub incarnation: u32,
    pub from: MemberId,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reject {
    pub cause: RejectCause,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectCause {
    Version,
    ClusterId,
    Incarnation,
    /// The dialer wanted another member, or claims an id that it cannot have.
    MemberId,
    /// The certificate does not belong to the member that the dialer says it is.
    Certificate,
    Busy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogId {
    pub term: u64,
    pub index: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    pub term: u64,
    pub voted_for: MemberId,
    pub committed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// One voter set, or the outgoing and the incoming one of a joint configuration.
    pub configs: Vec<BTreeSet<MemberId>>,
    /// The ids and names of all voters and learners.
    pub members: BTreeMap<MemberId, String>,
}

/// The header of an append frame. The entries follow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendHead {
    /// Replies echo this number, so that replies from an earlier session can be dropped.
    pub session: u64,
    pub vote: Vote,
    pub prev: Option<LogId>,
    pub leader_commit: Option<LogId>,
    pub entries: u32,
}

/// The header of one entry. `bytes` bytes of content follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryHead {
    pub log_id: LogId,
    pub kind: EntryKind,
    pub bytes: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    Blank,
    /// The bytes are the entry as the leader encoded it.
    Normal,
    /// The bytes are a `Membership`.
    Membership,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendReply {
    pub session: u64,
    pub outcome: AppendOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The logs match, and the follower has flushed its log up to this entry.
    Matched(Option<LogId>),
    Conflict(LogId),
    HigherVote(Vote),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    pub vote: Vote,
    /// The last entry that the follower has acknowledged to this leader.
    pub prev: Option<LogId>,
    pub leader_commit: Option<LogId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatReply {
    pub outcome: AppendOutcome,
    pub report: MemberReport,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub applied_index: u64,
    pub disk: DiskReport,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskReport {
    Fast,
    /// Fast, but it has recently stalled while its member was the leader.
    OnProbation,
    Slow,
    Stalled,
    /// It still counts as stalled, but its syncs are fast again.
    Recovered,
}

impl DiskReport {
    pub fn is_stalled(self) -> bool {
        matches!(self, DiskReport::Stalled | DiskReport::Recovered)
    }
}

/// The status that a member reports to its leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    pub ready: bool,
    pub disk_high_water: bool,
    pub feature_level_max: Level,
    pub version: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteArgs {
    pub vote: Vote,
    pub last: Option<LogId>,
    pub leadership_transfer: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteReply {
    pub vote: Vote,
    pub granted: bool,
    pub last: Option<LogId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferArgs {
    pub from_leader: Vote,
    pub to: MemberId,
    pub last: Option<LogId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferReply {
    Accepted,
    VoteChanged {
        expected: Vote,
        actual: Vote,
    },
    LogNotFlushed {
        expected: Option<LogId>,
        actual: Option<LogId>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardHead {
    /// The time that was left when the request was sent.
    pub deadline_ms: u64,
    /// Always 1: a request is never forwarded twice.
    pub hop: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotBegin {
    pub vote: Vote,
    pub last: Option<LogId>,
    pub membership_log_id: Option<LogId>,
    pub membership: Membership,
    /// Equal ids mean equal bytes. A delta has no id, and its size is an estimate.
    pub id: String,
    pub bytes: u64,
}

/// The receiver has the payloads up to this task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeltaWanted {
    pub after_seq: u64,
}

/// The receiver has all bytes before `offset`, so the sender's next chunk starts there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotAt {
    pub offset: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotDone {
    pub vote: Vote,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotFailed {
    pub reason: String,
}

impl From<types::LogId> for LogId {
    fn from(id: types::LogId) -> LogId {
        LogId {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<LogId> for types::LogId {
    fn from(id: LogId) -> types::LogId {
        storage::codec::log_id(id.term, id.index)
    }
}

impl From<types::Vote> for Vote {
    fn from(vote: types::Vote) -> Vote {
        Vote {
            term: vote.leader_id.term,
            voted_for: vote.leader_id.voted_for,
            committed: vote.committed,
        }
    }
}

impl From<Vote> for types::Vote {
    fn from(vote: Vote) -> types::Vote {
        match vote.committed {
            true => types::Vote::new_committed(vote.term, vote.voted_for),
            false => types::Vote::new(vote.term, vote.voted_for),
        }
    }
}

impl From<&types::Membership> for Membership {
    fn from(membership: &types::Membership) -> Membership {
        let members = membership.nodes().map(|(id, name)| (*id, name.0.clone()));
        Membership {
            configs: membership.get_joint_config().clone(),
            members: members.collect(),
        }
    }
}

impl TryFrom<Membership> for types::Membership {
    type Error = CodecError;

    fn try_from(Membership { configs, members }: Membership) -> Result<Self, Self::Error> {
        let mut lengths = members.values().map(String::len).chain([members.len()]);
        if configs.len() > 2 || lengths.any(|length| length > usize::from(u16::MAX)) {
            return Err(InvalidMembership("it is too large for the log".into()));
        }
        let members = members.into_iter().map(|(id, name)| (id, MemberName(name)));
        types::Membership::new(configs, BTreeMap::from_iter(members))
            .map_err(|error| InvalidMembership(error.to_string()))
    }
}

impl From<&VoteRequest<TypeConfig>> for VoteArgs {
    fn from(args: &VoteRequest<TypeConfig>) -> VoteArgs {
        VoteArgs {
            vote: args.vote.into(),
            last: args.last_log_id.map(Into::into),
            leadership_transfer: args.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteArgs {
    /// A transfer overrides only the lease of the leader that asked for it. That leader need not be sent: its successor
    /// campaigns in the next term, and a term has one leader. `own` is the receiver's vote.
    pub fn into_request(self, own: types::Vote) -> VoteRequest<TypeConfig> {
        let is_next_term = self.vote.term.checked_sub(1) == Some(own.leader_id.term);
        let is_authorized = self.leadership_transfer && own.committed && is_next_term;
        VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last.map(Into::into),
            leadership_transfer_from: is_authorized.then_some(own),
        }
    }
}

impl From<&VoteResponse<TypeConfig>> for VoteReply {
    fn from(reply: &VoteResponse<TypeConfig>) -> VoteReply {
        VoteReply {
            vote: reply.vote.into(),
            granted: reply.vote_granted,
            last: reply.last_log_id.map(Into::into),
        }
    }
}

impl From<VoteReply> for VoteResponse<TypeConfig> {
    fn from(reply: VoteReply) -> VoteResponse<TypeConfig> {
        VoteResponse {
            vote: reply.vote.into(),
            vote_granted: reply.granted,
            last_log_id: reply.last.map(Into::into),
        }
    }
}

impl From<&TransferLeaderRequest<TypeConfig>> for TransferArgs {
    fn from(args: &TransferLeaderRequest<TypeConfig>) -> TransferArgs {
        TransferArgs {
            from_leader: (*args.from_leader()).into(),
            to: *args.to_node_id(),
            last: args.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferArgs> for TransferLeaderRequest<TypeConfig> {
    fn from(args: TransferArgs) -> TransferLeaderRequest<TypeConfig> {
        TransferLeaderRequest::new(args.from_leader.into(), args.to, args.last.map(Into::into))
    }
}

impl From<TransferLeaderResponse<TypeConfig>> for TransferReply {
    fn from(reply: TransferLeaderResponse<TypeConfig>) -> TransferReply {
        match reply {
            Ok(()) => TransferReply::Accepted,
            Err(VoteChanged { expected, actual }) => TransferReply::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            Err(LogNotFlushed { expected, actual }) => TransferReply::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        }
    }
}

impl From<TransferReply> for TransferLeaderResponse<TypeConfig> {
    fn from(reply: TransferReply) -> TransferLeaderResponse<TypeConfig> {
        match reply {
            TransferReply::Accepted => Ok(()),
            TransferReply::VoteChanged { expected, actual } => Err(VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            }),
            TransferReply::LogNotFlushed { expected, actual } => Err(LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_previous_term() {
        let (leader, candidate) = (MemberId(1), MemberId(2));
        for (own, leadership_transfer, is_authorized) in [
            (types::Vote::new_committed(4, leader), true, true),
            (types::Vote::new_committed(4, leader), false, false),
            (types::Vote::new_committed(3, leader), true, false),
            (types::Vote::new_committed(5, leader), true, false),
            (types::Vote::new(4, leader), true, false),
        ] {
            let args = VoteArgs {
                vote: types::Vote::new(5, candidate).into(),
                last: None,
                leadership_transfer,
            };
            let from = args.into_request(own).leadership_transfer_from;
            assert_eq!(from, is_authorized.then_some(own), "{own}");
        }
    }
}
