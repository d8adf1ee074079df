//! The rules of the leader election, without a client or a clock.

use std::time::Duration;

use tokio::time::Instant;

use k8s_openapi::api::coordination::v1::Lease;

/// A Lease, and when this process first saw this version of it, on its own monotonic clock.
#[derive(Clone, Debug)]
pub struct SeenLease {
    pub lease: Lease,
    pub since: Instant,
}

impl SeenLease {
    /// Returns what is known once the Lease was read again. An unchanged version keeps its age, which measures how
    /// long the holder has been silent. Every write changes the version, whoever makes it.
    pub fn update(last: Option<&Self>, lease: Lease, now: Instant) -> Self {
        let version = &lease.metadata.resource_version;
        let same = last.filter(|last| last.lease.metadata.resource_version == *version);
        let since = same.map_or(now, |same| same.since);
        Self { lease, since }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    Create,
    Take,
    Renew,
    Wait,
}

pub fn decide(me: &str, seen: Option<&SeenLease>, now: Instant) -> Decision {
    let Some(SeenLease { lease, since }) = seen else {
        return Decision::Create;
    };
    let spec = lease.spec.clone().unwrap_or_default();
    let seconds = spec.lease_duration_seconds.unwrap_or(0);
    let term = Duration::from_secs(u64::try_from(seconds).unwrap_or(0));
    match spec.holder_identity.as_deref() {
        None | Some("") => Decision::Take,
        Some(holder) if holder == me => Decision::Renew,
        Some(_) if now >= *since + term => Decision::Take,
        Some(_) => Decision::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leadership::{RENEW_DEADLINE, RETRY_EVERY, TERM};
    use serde_json::json;

    fn seen(
        last: Option<&SeenLease>,
        version: &str,
        holder: Option<&str>,
        now: Instant,
    ) -> SeenLease {
        let lease = json!({
            "metadata": {"resourceVersion": version},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": TERM.as_secs()},
        });
        SeenLease::update(last, serde_json::from_value(lease).unwrap(), now)
    }

    #[test]
    fn an_absent_lease_is_created_and_a_released_one_taken_at_once() {
        let now = Instant::now();
        assert_eq!(decide("a", None, now), Decision::Create);
        let released = seen(None, "1", None, now);
        assert_eq!(decide("a", Some(&released), now), Decision::Take);
    }

    #[test]
    fn another_holder_is_left_alone_until_its_term_passed_without_a_write() {
        let start = Instant::now();
        let first = seen(None, "1", Some("b"), start);
        let until = start + TERM;
        let just_before = until - Duration::from_millis(1);
        assert_eq!(decide("a", Some(&first), just_before), Decision::Wait);
        assert_eq!(decide("a", Some(&first), until), Decision::Take);
    }

    #[test]
    fn a_renewal_restarts_the_count_and_the_same_version_does_not() {
        let start = Instant::now();
        let later = start + TERM / 2;
        let first = seen(None, "1", Some("b"), start);
        assert_eq!(seen(Some(&first), "1", Some("b"), later).since, start);
        let renewed = seen(Some(&first), "2", Some("b"), later);
        let decision = |at| decide("a", Some(&renewed), at);
        assert_eq!(decision(start + TERM), Decision::Wait);
        assert_eq!(decision(later + TERM), Decision::Take);
    }

    #[test]
    fn our_own_lease_is_renewed_even_when_it_looks_expired() {
        let start = Instant::now();
        let own = seen(None, "1", Some("a"), start);
        assert_eq!(decide("a", Some(&own), start + TERM * 3), Decision::Renew);
    }

    #[test]
    fn a_leader_steps_down_before_anybody_else_may_take_over() {
        // A leader steps down at most one round after its deadline, counted from when it sent the last
        // renewal. Others count the term from when they saw that renewal, which is later.
        assert!(RENEW_DEADLINE + RETRY_EVERY < TERM);
    }
}
