//! Leader election between operator replicas, using a Lease updated with compare-and-swap on its resourceVersion.
//!
//! ```text
//!            create / take an expired or released Lease
//!  Standby ─────────────────────────────────────────────▶ Leading ──renew──┐
//!     ▲                                                      │ ▲───────────┘
//!     └──── renew deadline passed, or another one holds it ──┘
//! ```
//!
//! Another holder's term is measured on the local monotonic clock, from when its record was first seen, so clocks are
//! never compared across machines. A leader steps down before others may take over: its deadline is shorter, and starts
//! before its request was sent. The election avoids duplicate work but does not fence. Every write has its own
//! precondition, so two active operators do no harm. (kube has no leader election, and the crates that add one patch
//! the Lease without a resourceVersion.)

mod term;

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::PostParams;
use kube::{Api, Client};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::clock;
use crate::error::{Error, kubernetes};
use term::{Decision, SeenLease, decide};

/// Another operator may take the Lease when it has seen no renewal for this long.
pub const TERM: Duration = Duration::from_secs(10);
/// A leader that could not renew for this long steps down; the rest of the term is for requests in flight.
pub const RENEW_DEADLINE: Duration = Duration::from_secs(7);
pub const RETRY_EVERY: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Standby,
    Leading,
}

#[derive(Clone, Debug)]
pub struct Settings {
    pub namespace: String,
    pub name: String,
    pub identity: String,
}

/// Takes part in the election until `stop`, then releases the Lease if this process holds it.
pub async fn run(
    client: Client,
    settings: Settings,
    role: watch::Sender<Role>,
    stop: CancellationToken,
) {
    let leases: Api<Lease> = Api::namespaced(client, &settings.namespace);
    let mut candidate = Candidate {
        leases,
        settings,
        seen: None,
        renewed_at: None,
    };
    loop {
        let pause = candidate.round(&role).await;
        tokio::select! {
            () = stop.cancelled() => break,
            () = tokio::time::sleep(pause) => {}
        }
    }
    if *role.borrow() == Role::Leading {
        role.send_replace(Role::Standby);
        candidate.release().await;
    }
}

struct Candidate {
    leases: Api<Lease>,
    settings: Settings,
    seen: Option<SeenLease>,
    renewed_at: Option<Instant>,
}

impl Candidate {
    /// Reads the Lease, writes it at most once, and returns how long to pause.
    async fn round(&mut self, role: &watch::Sender<Role>) -> Duration {
        let started = Instant::now();
        let time_left = self.renewed_at.map_or(RENEW_DEADLINE, |at| {
            (at + RENEW_DEADLINE).saturating_duration_since(started)
        });
        let time_left = time_left.max(Duration::from_millis(1));
        let outcome = tokio::time::timeout(time_left, self.try_acquire(started)).await;
        let context = "update Lease";
        let outcome = outcome.map(|done| done.map_err(kubernetes(context)));
        let outcome = outcome.unwrap_or(Err(Error::TimedOut { context }));
        let is_leader = outcome.unwrap_or_else(|error| {
            warn!(%error,
                "failed to acquire or renew the leader election lease"
            );
            self.renewed_at
                .is_some_and(|at| at.elapsed() < RENEW_DEADLINE)
        });
        let now = if is_leader {
            Role::Leading
        } else {
            Role::Standby
        };
        if now == Role::Standby {
            self.renewed_at = None;
        }
        if publish_role(role, now) {
            info!(role = ?now, identity = %self.settings.identity, "leadership changed");
        }
        RETRY_EVERY.saturating_sub(started.elapsed())
    }

    async fn try_acquire(&mut self, started: Instant) -> Result<bool, kube::Error> {
        let (name, how) = (&self.settings.name, PostParams::default());
        let found = self.leases.get_opt(name).await?;
        // A holder's term starts at the response. Starting it at the request would end it too early.
        let now = Instant::now();
        self.seen = found.map(|lease| SeenLease::update(self.seen.as_ref(), lease, now));
        let wanted = self.lease();
        let written = match decide(&self.settings.identity, self.seen.as_ref(), started) {
            Decision::Wait => return Ok(false),
            Decision::Create => self.leases.create(&how, &wanted).await,
            Decision::Take | Decision::Renew => self.leases.replace(name, &how, &wanted).await,
        };
        match written {
            Ok(lease) => {
                self.seen = Some(SeenLease::update(None, lease, Instant::now()));
                self.renewed_at = Some(started);
                Ok(true)
            }
            // Another operator wrote first. The next round reads which one.
            Err(kube::Error::Api(status)) if status.is_conflict() || status.is_already_exists() => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    fn lease(&self) -> Lease {
        let now = MicroTime(clock::now());
        let current = self.seen.as_ref().map(|seen| seen.lease.clone());
        let Lease { mut metadata, spec } = current.unwrap_or_default();
        metadata.name = Some(self.settings.name.clone());
        let spec = spec.unwrap_or_default();
        let is_ours = spec.holder_identity.as_ref() == Some(&self.settings.identity);
        let transitions = spec.lease_transitions.unwrap_or(0);
        Lease {
            metadata,
            spec: Some(LeaseSpec {
                holder_identity: Some(self.settings.identity.clone()),
                lease_duration_seconds: Some(TERM.as_secs() as i32),
                acquire_time: spec.acquire_time.filter(|_| is_ours).or(Some(now.clone())),
                renew_time: Some(now),
                lease_transitions: Some(transitions + i32::from(!is_ours)),
                ..LeaseSpec::default()
            }),
        }
    }

    /// Clears the holder of the Lease, so that a standby takes over in its next round.
    async fn release(&mut self) {
        if self.seen.is_none() {
            return;
        }
        let mut released = self.lease();
        if let Some(spec) = released.spec.as_mut() {
            spec.holder_identity = None;
            spec.lease_duration_seconds = Some(1);
        }
        let (name, how) = (&self.settings.name, PostParams::default());
        let written = self.leases.replace(name, &how, &released);
        match tokio::time::timeout(RETRY_EVERY, written).await {
            Ok(Ok(_)) => info!("lease released"),
            Ok(Err(error)) => warn!(%error, "failed to release the lease; it will expire"),
            Err(_) => warn!("timed out releasing the lease; it will expire"),
        }
    }
}

/// Publishes the role if it changed, and returns whether it did. A renewal must not notify anyone, because every
/// notification queues all clusters.
fn publish_role(role: &watch::Sender<Role>, now: Role) -> bool {
    role.send_if_modified(|known| std::mem::replace(known, now) != now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_notifies_nobody() {
        let (role, mut seen) = watch::channel(Role::Standby);
        assert!(publish_role(&role, Role::Leading));
        assert_eq!(*seen.borrow_and_update(), Role::Leading);
        assert!(!publish_role(&role, Role::Leading));
        assert!(!seen.has_changed().expect("the sender is there"));
    }
}
