//! Whether a standby may take over from this store, and how far a takeover has got.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{Encoded, LeaseTime};

/// The feature level that takeover requires.
pub const TAKEOVER_LEVEL: u32 = 6;

/// Exists while the store allows takeover. Persisted as postcard: only append fields and variants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverRow {
    /// Where the store ships its log and looks for a successor.
    pub destination: Encoded<v1::BackupDestination>,
    pub phase: TakeoverPhase,
}

/// Phases only advance, in this order. `successor` is the cluster id of the standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TakeoverPhase {
    Allowed,
    /// Queues act as paused until no task is running or the deadline passes.
    Draining {
        successor: String,
        deadline_ms: LeaseTime,
    },
    /// Tasks, records, schedules and clocks never change again.
    Sealed {
        successor: String,
    },
}

impl TakeoverPhase {
    pub fn successor(&self) -> Option<&str> {
        match self {
            TakeoverPhase::Allowed => None,
            TakeoverPhase::Draining { successor, .. } | TakeoverPhase::Sealed { successor } => {
                Some(successor)
            }
        }
    }

    pub fn message(&self) -> v1::TakeoverPhase {
        match self {
            TakeoverPhase::Allowed => v1::TakeoverPhase::Allowed,
            TakeoverPhase::Draining { .. } => v1::TakeoverPhase::Draining,
            TakeoverPhase::Sealed { .. } => v1::TakeoverPhase::Sealed,
        }
    }
}

/// The part of the state that decides whether clients are served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Admission {
    /// Unspecified if the store does not allow takeover.
    pub takeover: v1::TakeoverPhase,
    /// The store is a promoted standby whose access rules are not set yet.
    pub awaits_access: bool,
}

impl Admission {
    pub fn allows_takeover(&self) -> bool {
        self.takeover != v1::TakeoverPhase::Unspecified
    }

    pub fn is_sealed(&self) -> bool {
        self.takeover == v1::TakeoverPhase::Sealed
    }
}
