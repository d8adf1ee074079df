//! The clocks and counters of the whole store, and positions in the log.

use serde::{Deserialize, Serialize};

use super::{DelayTime, LeaseTime, Level, Token, WallTime};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPosition(Token);

impl LogPosition {
    pub fn new(incarnation: u16, index: u64) -> LogPosition {
        LogPosition(Token::new(incarnation, index))
    }

    pub fn index(self) -> u64 {
        self.0.0 & !Token::new(u16::MAX, 0).0
    }

    /// The token of the task leases that this entry grants.
    pub fn token(self) -> Token {
        self.0
    }

    /// The lowest revision that this entry assigns. Like a token, it increases across a restore.
    pub fn revision(self) -> u64 {
        self.0.0
    }
}

/// The store's clocks and counters. See `format/meta.rs` for the stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meta {
    pub lease_time_ms: LeaseTime,
    pub wall_time_ms: WallTime,
    pub feature_level: Level,
    /// The revision of the last applied command, with the incarnation in the high bits.
    pub revision: u64,
    pub last_seq: u64,
    /// The highest member id ever allocated.
    pub members_reserved_to: u64,
    /// Recent reservations, so that a retry gets the same ids.
    pub reservations: Vec<Reservation>,
    /// The sum of all forward steps of the wall time. It never decreases, so an expired record cannot come back.
    /// Persisted from feature level 2 on.
    pub delay_time_ms: DelayTime,
    /// The revision at which a namespace was last removed. Watchers from before it must list again. Persisted from
    /// feature level 5 on.
    pub namespace_removed_at: u64,
}

impl Default for Meta {
    fn default() -> Meta {
        Meta {
            lease_time_ms: LeaseTime(0),
            wall_time_ms: WallTime(0),
            feature_level: Level::FIRST,
            revision: 0,
            last_seq: 0,
            members_reserved_to: 0,
            reservations: Vec::new(),
            delay_time_ms: DelayTime(0),
            namespace_removed_at: 0,
        }
    }
}

impl Meta {
    pub fn wall_time_at(&self, delay_time_ms: DelayTime) -> WallTime {
        let ahead = self.wall_time_ms.after(delay_time_ms.0);
        WallTime(ahead.0.saturating_sub(self.delay_time_ms.0))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub operation_id: String,
    pub members: Vec<u64>,
}
