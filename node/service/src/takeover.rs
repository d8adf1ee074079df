//! Keeps a store from serving once a standby may have taken over.
//!
//! A store that allows takeover serves only while its leader has a *clearance*: recent evidence that there is no
//! successor. A member renews its clearance while it runs and has a leader. After a start, a process pause or a long
//! time without a leader it has none, and must pass the successor check.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::request::{Error, Request, Response, UnavailableCause};
use crate::{AttemptError, Service, Standing, lock, unavailable};
use state::model::{Ownership, TakeoverSummary};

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

impl Service {
    pub fn clearance(&self) -> &Clearance {
        &self.clearance
    }

    pub fn takeover_summary(&self) -> TakeoverSummary {
        *self.takeover.borrow()
    }

    /// Whether this member must pass the successor check before it serves as the leader.
    pub fn awaits_check(&self) -> bool {
        let takeover = self.takeover_summary();
        takeover.allows_takeover()
            && !takeover.is_sealed()
            && !self.clearance.is_valid(Instant::now())
    }

    pub(crate) fn current_standing(&self) -> Standing {
        // Read first: the takeover is current only once the member is ready.
        let is_ready = self.own_report.borrow().ready;
        let takeover = self.takeover_summary();
        if takeover.is_sealed() {
            Standing::Sealed
        } else if takeover.awaits_access {
            Standing::AwaitsAccess
        } else if !is_ready || self.awaits_check() {
            Standing::Unconfirmed
        } else {
            Standing::Confirmed
        }
    }

    /// Rejects a request that this member must not start as the leader.
    pub(crate) fn admit_as_leader(&self, request: &Request) -> Result<(), AttemptError> {
        self.check_serves(request)?;
        if self.awaits_check() {
            let reason = "the leader must first check the bucket for a standby that has taken over";
            return Err(unavailable(UnavailableCause::NotReady, reason).into());
        }
        Ok(())
    }

    /// Withholds a response if the clearance expired during the request, as it does in a process pause.
    pub(crate) fn check_still_cleared(&self) -> Result<(), AttemptError> {
        match self.awaits_check() {
            true => Err(AttemptError::Unknown(
                "a standby may have taken over".into(),
            )),
            false => Ok(()),
        }
    }

    /// Returns a future that ends a long poll when the store or the namespace is sealed, since nothing else would wake
    /// it.
    pub(crate) fn end_on_seal<'a>(
        &'a self,
        request: &Request,
    ) -> impl Future<Output = Result<Response, Error>> + use<'a> {
        // The leases of a claim do not survive the takeover, but a transaction's writes do.
        let may_write = matches!(request.content().0, Request::WriteRecords { .. });
        let namespace = request.namespace().cloned();
        let mut takeover = self.takeover.clone();
        async move {
            let check = |row: &Ownership| namespace.iter().try_for_each(|name| row.check(name));
            let error = loop {
                let current = *takeover.borrow_and_update();
                if let Err(error) = self.check_takeover(current, check) {
                    break error;
                }
                // The wait cannot fail, because the service keeps the store open.
                let _ = takeover.changed().await;
            };
            Err(match may_write {
                true => Error::OutcomeUnknown {
                    reason: error.to_string(),
                },
                false => error,
            })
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
