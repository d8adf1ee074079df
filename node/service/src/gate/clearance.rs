//! Keeps a store from serving once a standby may have taken over.
//!
//! A store that allows takeover serves only while its leader has a *clearance*: recent evidence that there is no
//! successor. A member renews its clearance while it runs and has a leader. After a start, a process pause or a long
//! time without a leader it has none, and must pass the successor check.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::lock::lock;

/// Half the time that a failover waits for the seal, so a member that was away for less still finds the successor in
/// time.
const CLEARANCE: Duration = Duration::from_secs(15);

/// Expires by itself, because after a process pause a request may run before any background job does.
#[derive(Debug, Default)]
pub struct Clearance(Mutex<Option<Instant>>);

impl Clearance {
    pub fn is_valid(&self, now: Instant) -> bool {
        lock(&self.0).is_some_and(|until| now < until)
    }

    /// Records that a request sent at this time found no successor.
    pub fn grant(&self, asked_at: Instant) {
        let mut until = lock(&self.0);
        *until = (*until).max(Some(asked_at + CLEARANCE));
    }

    /// Has no effect on a clearance that has expired.
    pub fn renew(&self, now: Instant) {
        if self.is_valid(now) {
            self.grant(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_check_restores_an_expired_clearance() {
        let (clearance, start) = (Clearance::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        clearance.renew(at(0));
        assert!(!clearance.is_valid(at(0)), "after a start");
        clearance.grant(at(0));
        clearance.renew(at(14));
        assert!(clearance.is_valid(at(28)));
        clearance.renew(at(29));
        assert!(!clearance.is_valid(at(29)), "after a pause");
        clearance.grant(at(14));
        assert!(!clearance.is_valid(at(29)), "asked before the pause");
        clearance.grant(at(29));
        assert!(clearance.is_valid(at(30)));
    }
}
