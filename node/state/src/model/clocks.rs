//! The three clocks of the state. Only log entries advance them.
//!
//! | Clock | Advances | Used for |
//! |---|---|---|
//! | lease time | while there is a leader | leases, timeouts |
//! | wall time | with the leader's clock; from level 2 on also backwards | `not_before`, expiration, ages |
//! | delay time | with wall time, but never backwards | backoff, rate limits, TTLs |

use serde::{Deserialize, Serialize};

use super::Level;

macro_rules! clocks {
    ($($moment:ident),*) => {$(
        /// A time on one clock, in milliseconds, persisted as a plain number. Each clock has its own type, so that they
        /// cannot be mixed up.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub struct $moment(pub u64);

        impl $moment {
            /// Marks an unset time in a row.
            pub const NONE: $moment = $moment(0);

            pub fn after(self, ms: u64) -> $moment {
                $moment(self.0.saturating_add(ms))
            }

            /// Milliseconds since `earlier`, or 0 if that is later.
            pub fn since(self, earlier: $moment) -> u64 {
                self.0.saturating_sub(earlier.0)
            }
        }
    )*};
}

clocks!(LeaseTime, WallTime, DelayTime);

/// The clocks and feature level of the entry being applied.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub lease_time_ms: LeaseTime,
    pub wall_time_ms: WallTime,
    pub delay_time_ms: DelayTime,
    pub level: Level,
}
