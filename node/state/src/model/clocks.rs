//! The three clocks of the state. Only log entries advance them.
//!
//! | Clock | Advances | Used for |
//! |---|---|---|
//! | lease time | while there is a leader | leases, timeouts |
//! | wall time | with the system clock of the leader, from feature level 2 on also backwards | `not_before`, expiration, ages |
//! | delay time | with wall time, but never backwards | backoff, rate limits, TTLs |

use serde::{Deserialize, Serialize};

macro_rules! clocks {
    ($($moment:ident),*) => {$(
        /// A moment of one clock, in milliseconds, and persisted as the bare number. The compiler refuses to compare it
        /// with that of another clock.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub struct $moment(pub u64);

        impl $moment {
            /// The value of a row that has no such moment.
            pub const NONE: $moment = $moment(0);

            pub fn after(self, ms: u64) -> $moment {
                $moment(self.0.saturating_add(ms))
            }

            /// Milliseconds since another moment; 0 if that is later.
            pub fn since(self, earlier: $moment) -> u64 {
                self.0.saturating_sub(earlier.0)
            }
        }
    )*};
}

clocks!(LeaseTime, WallTime, DelayTime);

/// The moment of an entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub lease_time_ms: LeaseTime,
    pub wall_time_ms: WallTime,
    pub delay_time_ms: DelayTime,
    pub level: u32,
}
