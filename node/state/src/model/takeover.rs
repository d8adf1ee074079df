//! Whether a standby may take over from this store, and how far a takeover has got.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{Encoded, LeaseTime, Namespaces};

/// Exists while the store allows takeover. Persisted as postcard: only append fields and variants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverRow {
    /// Where the store ships its log and looks for a successor.
    pub destination: Encoded<v1::BackupDestination>,
    pub phase: TakeoverPhase,
}

/// Phases advance in this order, except that a split returns from its drain to `Allowed`. `successor` is the
/// cluster id of the standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TakeoverPhase {
    Allowed,
    /// The queues of these namespaces act as paused until none of their tasks is running or the deadline passes.
    Draining {
        successor: String,
        deadline_ms: LeaseTime,
        namespaces: Namespaces,
    },
    /// Tasks, records, schedules and clocks never change again.
    Sealed {
        successor: String,
    },
}

impl TakeoverPhase {
    /// The standby that takes over the whole store.
    pub fn successor(&self) -> Option<&str> {
        match self {
            TakeoverPhase::Draining {
                successor,
                namespaces,
                ..
            } => namespaces.is_all().then_some(successor),
            TakeoverPhase::Sealed { successor } => Some(successor),
            TakeoverPhase::Allowed => None,
        }
    }

    /// The phase of the store as a whole, which a split does not change.
    pub fn message(&self) -> v1::TakeoverPhase {
        match self {
            TakeoverPhase::Sealed { .. } => v1::TakeoverPhase::Sealed,
            _ if self.successor().is_some() => v1::TakeoverPhase::Draining,
            _ => v1::TakeoverPhase::Allowed,
        }
    }
}

/// The state at a seal. Persisted as postcard: only append fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealRow {
    /// The number of the successor record.
    pub record: u32,
    pub index: u64,
    /// The hash before this row was added.
    pub state_hash: u128,
}

/// The part of the state that decides whether clients are served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TakeoverSummary {
    /// Unspecified if the store does not allow takeover.
    pub phase: v1::TakeoverPhase,
    /// The store is a promoted standby whose access rules are not set yet.
    pub awaits_access: bool,
    /// Authorization is disabled, or a restore has denied all access until the rules are set.
    pub lacks_rules: bool,
    /// Changes whenever namespaces move. `None` if the store has never taken part in a split, and so serves them all.
    pub ownership_version: Option<u32>,
}

impl TakeoverSummary {
    pub fn allows_takeover(&self) -> bool {
        self.phase != v1::TakeoverPhase::Unspecified
    }

    pub fn is_sealed(&self) -> bool {
        self.phase == v1::TakeoverPhase::Sealed
    }
}
