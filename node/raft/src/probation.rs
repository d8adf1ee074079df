//! Remembers that this member's disk has stalled while it was the leader, so that leadership does not circle.
//!
//! Only the leader reads for claims, so a disk with slow reads looks healthy again as soon as its member follows.

use std::time::Duration;

use tokio::time::Instant;

use storage::watchdog::{DiskHealth, HUNG_AFTER, OVERDUE_AFTER};

const PROBATION: Duration = Duration::from_mins(10);

#[derive(Default)]
pub(crate) struct Probation {
    stalled_at: Option<Instant>,
    /// Lasts until the disk syncs fast again, or the member no longer leads.
    stall: Option<Stall>,
}

#[derive(Clone, Copy)]
struct Stall {
    overdue_at: Instant,
    was_on_probation: bool,
}

impl Probation {
    pub fn tick(&mut self, leads: bool, disk: DiskHealth, now: Instant) {
        if leads && disk >= DiskHealth::Overdue {
            self.stall = Some(self.stall(now));
            self.stalled_at = Some(now);
        } else if !leads || disk < DiskHealth::Recovering {
            self.stall = None;
        }
    }

    pub fn is_on(&self, now: Instant) -> bool {
        self.stalled_at.is_some_and(|at| now < at + PROBATION)
    }

    /// Whether this stalled leader may transfer to a member that has stalled too. If it was on probation already, its
    /// syncs must have been slow for ten seconds: that member's are known to be fast, but its reads are not.
    pub fn allows_second_choice(&self, is_log_overdue: bool, now: Instant) -> bool {
        let stall = self.stall(now);
        let has_lasted = now + OVERDUE_AFTER >= stall.overdue_at + HUNG_AFTER;
        !stall.was_on_probation || is_log_overdue && has_lasted
    }

    fn stall(&self, now: Instant) -> Stall {
        self.stall.unwrap_or(Stall {
            overdue_at: now,
            was_on_probation: self.is_on(now),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::DiskHealth::*;
    use super::*;

    #[test]
    fn only_a_first_stall_or_lasting_slow_syncs_allow_a_second_choice() {
        let (mut probation, start) = (Probation::default(), Instant::now());
        // The expected results are for a stall by reads, and by the log.
        for (second, leads, disk, expected) in [
            (0, true, Overdue, Some([true, true])),
            (1, true, Recovering, None),
            (3, true, Overdue, Some([true, true])),
            (4, false, Recovering, None),
            (9, true, Overdue, Some([false, false])),
            (10, true, Recovering, None),
            (16, true, Overdue, Some([false, false])),
            (17, true, Overdue, Some([false, true])),
            (18, true, Recovered, None),
            (20, true, Overdue, Some([false, false])),
            (60, true, Fast, None),
            (620, true, Overdue, Some([true, true])),
        ] {
            let now = start + Duration::from_secs(second);
            probation.tick(leads, disk, now);
            assert!(probation.is_on(now));
            let allows = [false, true].map(|it| probation.allows_second_choice(it, now));
            assert!(expected.is_none_or(|it| it == allows), "{second}");
        }
    }
}
