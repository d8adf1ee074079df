//! The types that openraft is instantiated with. An entry's data is an encoded `state::commands::Entry`: the
//! leader encodes it once, the log and the peers pass the bytes on, and each member decodes them when it
//! applies the entry.

use std::fmt;

use bytes::Bytes;
use derive_more::Display;
use openraft::impls::leader_id_std;

use super::files::corrupt;
use state::commands::Outcome;

openraft::declare_raft_types!(
    /// Standard Raft: one leader per term, and member ids of type u64.
    pub TypeConfig:
        D = EntryBytes,
        R = Outcomes,
        NodeId = u64,
        Node = MemberName,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
);

/// An encoded `state::commands::Entry`.
#[derive(Clone, PartialEq, Eq, Display)]
#[display("entry of {} bytes", _0.len())]
pub struct EntryBytes(pub Bytes);

impl fmt::Debug for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The results of applying an entry, one outcome per command. Raft's own entries have none.
#[derive(Debug, Clone, Default, PartialEq, Display)]
#[display("{} outcomes", _0.len())]
pub struct Outcomes(pub Vec<Outcome>);

/// The stable DNS name of a member. It is never an IP address, because openraft does not update a stored
/// name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Display)]
pub struct MemberName(pub String);

pub type Vote = openraft::impls::Vote<leader_id_std::LeaderId<u64, u64>>;
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub type Membership = openraft::Membership<u64, MemberName>;

/// Returns the leader's wall clock from an entry of commands; Raft's own entries have none.
pub fn wall_time_ms_of(entry: &Entry) -> std::io::Result<Option<u64>> {
    let openraft::EntryPayload::Normal(bytes) = &entry.payload else {
        return Ok(None);
    };
    let clocks = state::commands::Entry::clocks(&bytes.0);
    let (_, wall_time_ms) = clocks.map_err(|error| corrupt(error.to_string()))?;
    Ok(Some(wall_time_ms))
}
