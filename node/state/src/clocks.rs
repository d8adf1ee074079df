//! The clocks of the state and what they move: leases that ran out, tasks that are due, finished rows that are
//! old, records past their end. All of it happens at the start of an entry, up to a limit of items for each entry.
//!
//! | Clock | Runs | For |
//! |---|---|---|
//! | lease time | while a leader leads | leases |
//! | wall time | as the leader's system clock; from feature level 2 on it goes back with it | `not_before`, ages |
//! | delay time | as wall time, but never back | waits and TTLs, from feature level 2 on |

use serde::{Deserialize, Serialize};

use super::State;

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

/// The earliest moment of each clock at which an entry would move something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Deadlines {
    pub lease_time_ms: Option<LeaseTime>,
    pub wall_time_ms: Option<WallTime>,
    /// The wall time at which the leader should look at the schedules.
    pub schedule_ms: Option<WallTime>,
}

/// The moment of an entry.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    pub lease_time_ms: LeaseTime,
    pub wall_time_ms: WallTime,
    pub delay_time_ms: DelayTime,
    pub level: u32,
}

impl State {
    pub(super) fn now(&self) -> Now {
        let meta = &self.tables.meta;
        Now {
            lease_time_ms: meta.lease_time_ms,
            wall_time_ms: meta.wall_time_ms,
            delay_time_ms: meta.delay_time_ms,
            level: meta.feature_level,
        }
    }

    pub(super) fn advance(&mut self, lease_time_ms: LeaseTime, wall_time_ms: WallTime) {
        let meta = &mut self.tables.meta;
        meta.lease_time_ms = meta.lease_time_ms.max(lease_time_ms);
        if meta.feature_level >= 2 {
            meta.delay_time_ms.0 += wall_time_ms.since(meta.wall_time_ms);
            meta.wall_time_ms = wall_time_ms;
        } else {
            meta.wall_time_ms = meta.wall_time_ms.max(wall_time_ms);
        }
        self.expire_leases();
        self.release_due();
        self.lift_rates();
        self.forget_finished();
        self.end_leases();
        self.end_records();
        self.forget_writes();
    }

    pub fn next_deadlines(&self) -> Deadlines {
        let meta = &self.tables.meta;
        let index = &self.index;
        let discarded_ms_max = self.bounds.discarded_age_ms_max;
        let with_payload = index.ended_with_payload.first();
        let delays = index.delays.first().map(|(until, _)| *until);
        let starts_again = index.starts_again.first().map(|(at, _)| *at);
        let ends = self.record_index.ends.first();
        let moments = [
            index.due.first().map(|(at, _)| *at),
            self.next_expiration().map(|(at, _)| at),
            delays.map(|until| meta.wall_time_at(until)),
            starts_again.map(|at| meta.wall_time_at(at)),
            ends.map(|row| meta.wall_time_at(row.end_ms)),
            index.kept_until.first().map(|(until, _)| *until),
            with_payload.map(|(ended, _)| ended.after(discarded_ms_max)),
            (!self.overfull.is_empty()).then_some(WallTime(0)),
        ];
        let leases = [
            index.leases.first().map(|(deadline, _)| *deadline),
            self.record_index.first_deadline_ms(),
            self.all_writes_forgotten_at_ms(),
        ];
        Deadlines {
            lease_time_ms: leases.into_iter().flatten().min(),
            wall_time_ms: moments.into_iter().flatten().min(),
            schedule_ms: self.next_schedule_ms(),
        }
    }
}
