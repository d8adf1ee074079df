//! Keeps a store from serving once a standby may have taken over.
//!
//! A store that allows takeover serves only while its leader has a *clearance*: recent evidence that there is no
//! successor. `member::takeover` gathers that evidence.

use std::sync::Mutex;
use std::time::Duration;

use crate::lock::lock;

/// Half the time that a failover waits for the seal, so a member that was away for less still finds the successor in
/// time.
const CLEARANCE: Duration = Duration::from_secs(15);

/// A time by two clocks, because each can miss an absence: boot time may stop while a virtual machine is paused, and
/// the wall clock may be set back. `Instant` would miss every suspend.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    since_boot: Duration,
    since_epoch: Duration,
}

impl Moment {
    pub fn now() -> Moment {
        Moment {
            since_boot: host::since_boot(),
            since_epoch: Duration::from_millis(host::unix_ms()),
        }
    }

    fn since(self, earlier: Moment) -> Duration {
        let by_boot = self.since_boot.saturating_sub(earlier.since_boot);
        by_boot.max(self.since_epoch.saturating_sub(earlier.since_epoch))
    }
}

/// Expires by itself, because after a process pause a request may run before any background job does.
#[derive(Debug, Default)]
pub struct Clearance(Mutex<Option<Moment>>);

impl Clearance {
    pub fn is_valid(&self, now: Moment) -> bool {
        lock(&self.0).is_some_and(|asked_at| now.since(asked_at) < CLEARANCE)
    }

    /// Records that a request sent at this time showed that there is no successor.
    pub fn grant(&self, asked_at: Moment) {
        let mut latest = lock(&self.0);
        if latest.is_none_or(|latest| latest.since_boot <= asked_at.since_boot) {
            *latest = Some(asked_at);
        }
    }

    pub fn revoke(&self) {
        *lock(&self.0) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(since_boot: u64, since_epoch: u64) -> Moment {
        Moment {
            since_boot: Duration::from_secs(since_boot),
            since_epoch: Duration::from_secs(since_epoch),
        }
    }

    #[test]
    fn a_clearance_expires_when_either_clock_says_so() {
        let clearance = Clearance::default();
        assert!(!clearance.is_valid(at(0, 100)), "after a start");
        clearance.grant(at(10, 100));
        clearance.grant(at(0, 90));
        assert!(clearance.is_valid(at(24, 114)));
        assert!(!clearance.is_valid(at(25, 0)), "the wall clock went back");
        assert!(!clearance.is_valid(at(10, 115)), "boot time stood still");
        clearance.grant(at(11, 115));
        assert!(clearance.is_valid(at(11, 115)));
        clearance.revoke();
        assert!(!clearance.is_valid(at(11, 115)));
    }
}
