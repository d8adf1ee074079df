//! The primary's side of a takeover. None of it needs the operator, except changing the `permission`.
//!
//! A member serves only with a clearance, which either of two responses gives it for a few seconds:
//!
//! - The bucket has this store's marker, and no successor record (`successor`).
//! - A leader with a clearance confirms that it has a quorum (`renew_clearance`).
//!
//! A missing, late or unreadable response gives none. The second also renews the leader's own clearance. That is the
//! one exception to "never two primaries": a store that loses the bucket keeps serving, until it restarts, pauses or
//! loses its quorum.

mod permission;
mod seal;
mod successor;
mod withdrawal;

use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

pub use self::permission::TakeoverError;
use super::Member;
use super::running::Running;
use super::target::Target;
use backup::error::Error;
use service::clock::now_ms;
use service::gate::Moment;
use state::commands::Command;
use state::model::{TakeoverRow, TakeoverSummary};

/// How often the bucket is polled, and how soon a failed step is repeated.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
const RENEW_TIMEOUT: Duration = Duration::from_secs(5);
/// After this much silence the leader logs a tick, so that a standby can tell an idle primary from a dead one.
const HEARTBEAT_MS: u64 = 30_000;

#[derive(Default)]
pub(super) struct Takeover {
    /// Why the last look for a successor failed. Empty if it succeeded.
    problem: watch::Sender<String>,
    /// Signals that the problem or the clearance may have changed.
    pub changed: watch::Sender<()>,
}

/// Runs until the store closes. It is idle unless the store allows takeover.
pub async fn run(member: Arc<Member>, running: Arc<Running>) {
    // These run concurrently, so that a slow bucket or disk delays only the job that needs it.
    tokio::select! {
        () = successor::watch(&member, &running) => {}
        () = renew_clearance(&member, &running) => {}
        () = heartbeat(&running) => {}
        () = seal::ship(&member, &running) => {}
        () = withdrawal::ship_all(&member, &running) => {}
    }
}

/// Sealed stores serve nobody, and write nothing.
fn is_active(summary: &TakeoverSummary) -> bool {
    summary.allows_takeover() && !summary.is_sealed()
}

async fn renew_clearance(member: &Member, running: &Running) {
    let (mut takeover, gate) = (running.state.takeover_summary(), running.service.gate());
    while takeover.wait_for(is_active).await.is_ok() {
        let (asked_at, was_waiting) = (Moment::now(), gate.awaits_check());
        let deadline = Instant::now() + RENEW_TIMEOUT;
        if running.service.leader_revision(deadline).await.is_ok() {
            gate.clearance().grant(asked_at);
        }
        if gate.awaits_check() != was_waiting {
            member.takeover.changed.send_replace(());
        }
        sleep(RENEW_INTERVAL).await;
    }
}

async fn heartbeat(running: &Running) {
    let mut takeover = running.state.takeover_summary();
    while takeover.wait_for(is_active).await.is_ok() {
        let (_, written_ms) = running.applied();
        if running.leads() && now_ms().saturating_sub(written_ms) >= HEARTBEAT_MS {
            let _ = running.propose(Command::Tick).await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Member {
    /// A standalone store has only the URL in its state. Without its other settings, it would ship to the wrong
    /// endpoint or unencrypted.
    fn takeover_target(&self, destination: &v1::BackupDestination) -> Result<Target, Error> {
        let config = &self.config;
        if !config.standalone {
            let dir = config.backup_credentials_dir.as_deref();
            return Target::of(destination.clone(), dir);
        }
        let url = &destination.url;
        let mut targets = config
            .standalone_takeover
            .iter()
            .chain(&config.former_takeover);
        let found = targets.find(|it| it.destination.url == *url).cloned();
        let reason = || format!("and the other options for {url} are missing");
        found.ok_or_else(|| Error::invalid("--allow-takeover", reason()))
    }

    pub(super) fn takeover_status(&self, running: &Running) -> Option<v1::TakeoverStatus> {
        let row = running.takeover()?;
        Some(v1::TakeoverStatus {
            phase: row.phase.message().into(),
            successor: row.phase.successor().unwrap_or_default().into(),
            destination: Some(row.destination.0),
            awaits_check: running.service.gate().awaits_check(),
            problem: self.takeover.problem.borrow().clone(),
        })
    }
}

impl Running {
    fn takeover(&self) -> Option<TakeoverRow> {
        self.state.read(|state| state.takeover().cloned())
    }

    fn last_record(&self) -> u32 {
        self.state.read(|state| state.last_successor_record())
    }
}
