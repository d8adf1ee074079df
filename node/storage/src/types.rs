//! The types that openraft is instantiated with. An entry's data is an encoded `state::commands::Entry`: the
//! leader encodes it once, the log and the peers pass the bytes on, and each member decodes them when it
//! applies the entry.

use std::fmt;

use bytes::Bytes;
use derive_more::Display;
use openraft::impls::leader_id_std;
use serde::{Deserialize, Serialize};

use super::engine_runtime::EngineRuntime;
use super::files::corrupt;
use state::commands::Outcome;

openraft::declare_raft_types!(
    /// Standard Raft: one leader per term.
    pub TypeConfig:
        D = EntryBytes,
        R = Outcomes,
        NodeId = MemberId,
        Node = MemberName,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, MemberId>,
        Responder<T> = Callback<T>,
        AsyncRuntime = Runtime,
);

type Runtime = host::simulated_or!(SeededRuntime, EngineRuntime);
type SeededRuntime = openraft_rt::deterministic_rng::DeterministicRng<EngineRuntime>;

/// Runs a simulated member, with election timeouts that depend only on the seed.
pub fn with_seeded_raft(seed: u64, member: &mut dyn FnMut()) {
    let seeded = SeededRuntime::scope(seed, async { member() });
    futures::FutureExt::now_or_never(seeded);
}

/// Gets the result of a proposal, in the task that applies it. If the engine stops first, it is only dropped.
pub struct Callback<T>(pub Box<dyn FnOnce(T) + Send>);

impl<T: 'static> openraft::raft::responder::Responder<TypeConfig, T> for Callback<T> {
    fn on_complete(self, result: T) {
        self.0(result);
    }
}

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

/// A member's id: its incarnation in the high 32 bits, and its number in the low ones. Encodes as that `u64`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[serde(transparent)]
pub struct MemberId(pub u64);

impl MemberId {
    pub const fn new(incarnation: u16, number: u32) -> MemberId {
        MemberId((incarnation as u64) << 32 | number as u64)
    }

    /// Wider than a valid incarnation, because the id may not have been validated.
    pub fn incarnation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    pub fn number(self) -> u32 {
        self.0 as u32
    }
}

impl From<u64> for MemberId {
    fn from(id: u64) -> MemberId {
        MemberId(id)
    }
}

/// Logs show sets of ids with `Debug`.
impl fmt::Debug for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The stable DNS name of a member. It is never an IP address, because openraft does not update a stored
/// name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Display)]
pub struct MemberName(pub String);

pub type Vote = openraft::impls::Vote<leader_id_std::LeaderId<u64, MemberId>>;
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub type Membership = openraft::Membership<MemberId, MemberName>;

/// Returns the leader's wall clock from an entry of commands; Raft's own entries have none.
pub fn wall_time_ms_of(entry: &Entry) -> std::io::Result<Option<u64>> {
    let openraft::EntryPayload::Normal(bytes) = &entry.payload else {
        return Ok(None);
    };
    let clocks = state::commands::Entry::clocks(&bytes.0);
    let (_, wall_time_ms) = clocks.map_err(|error| corrupt(error.to_string()))?;
    Ok(Some(wall_time_ms))
}
