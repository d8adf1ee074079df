//! Keeps a store within its memory limit. All members hold the same data, so without this they would be OOM-killed
//! together, and again at each restart.
//!
//! Every member assesses its memory, and only the leader acts: it evicts finished tasks through the log, and rejects
//! new work before proposing it. Apply never sees a measurement (I2).

mod policy;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::Instant;

pub use self::policy::Usage;
use self::policy::{Assessment, Pressure};
use crate::clock::Clock;
use crate::error::{AttemptError, commit_timeout, flatten};
use crate::lock::lock;
use crate::metrics::Metrics;
use crate::proposer::{Proposer, Receiver};
use crate::request::Error;
use state::State;
use state::commands::Command;
use state::model::Rejection;
use storage::shared_state::SharedState;

/// The store can exceed its budget by what it applies in this time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval while an eviction is in flight. Eviction must keep up with the fastest workers.
const EVICTION_INTERVAL: Duration = Duration::from_millis(5);

/// Holds the latest assessment, and acts on it.
pub struct MemoryGuard {
    state: Arc<SharedState>,
    clock: Clock,
    proposer: Proposer,
    is_full: AtomicBool,
    /// The pressure and the limit in bytes. Read only while the store is full.
    latest: Mutex<(Pressure, u64)>,
}

impl MemoryGuard {
    pub(crate) fn new(state: Arc<SharedState>, clock: Clock, proposer: Proposer) -> MemoryGuard {
        MemoryGuard {
            state,
            clock,
            proposer,
            is_full: AtomicBool::default(),
            latest: Mutex::default(),
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    fn publish(&self, pressure: Pressure, limit_bytes: u64) {
        *lock(&self.latest) = (pressure, limit_bytes);
        let is_full = pressure >= Pressure::Full;
        match (self.is_full.swap(is_full, Ordering::Relaxed), is_full) {
            (false, true) => tracing::warn!(limit_bytes, "memory is full; rejecting creates"),
            (true, false) => tracing::info!(limit_bytes, "memory is available; accepting creates"),
            _ => {}
        }
    }

    /// Proposes an eviction if one is due and this member leads. Below its feature level, the proposer rejects it.
    fn evict(&self, assessment: &Assessment) -> Option<Receiver> {
        let evict = assessment.eviction(self.clock.stamp()?.wall_time_ms)?;
        let is_due =
            |state: &State| !state.takeover_summary().is_sealed() && state.can_evict(evict);
        if !self.state.read(is_due) {
            return None;
        }
        self.proposer.propose(Command::Evict(evict)).ok()
    }

    /// Decides whether a full store admits a command that may add rows.
    pub(crate) async fn admit_while_full(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Result<(), AttemptError> {
        if self.check_memory(command).is_ok() {
            return Ok(());
        }
        // Clients take QUEUE_FULL to mean that no attempt was applied, but an earlier one may still be in flight. It
        // is applied before this tick is.
        let barrier = self.proposer.propose(Command::Tick)?;
        let barrier = tokio::time::timeout_at(deadline, barrier).await;
        flatten(barrier.map_err(commit_timeout)?)?;
        Ok(self.check_memory(command)?)
    }

    fn check_memory(&self, command: &Command) -> Result<(), Error> {
        let (pressure, limit_bytes) = *lock(&self.latest);
        if pressure.admits(self.state.read(|state| state.growth(command))) {
            return Ok(());
        }
        let limit_mib = limit_bytes >> 20;
        let bound = format!("the data that fits in a member's memory limit of {limit_mib} MiB");
        // Members of every version can decode this variant, and clients get QUEUE_FULL.
        Err(Error::Rejected(Rejection::Full { bound }))
    }
}

/// Runs until the service is dropped. `measure` returns `None` if the member has no memory limit.
pub async fn run(
    guard: Weak<MemoryGuard>,
    metrics: Arc<Metrics>,
    mut measure: impl FnMut() -> Option<Usage>,
) {
    let mut assessment = Assessment::default();
    let mut eviction: Option<Receiver> = None;
    while let Some(guard) = guard.upgrade() {
        // Check this first, so that the assessment includes the eviction's effect.
        eviction.take_if(|outcome| !matches!(outcome.try_recv(), Err(TryRecvError::Empty)));
        let usage = measure();
        let limit_bytes = usage.map_or(0, |usage| usage.limit_bytes);
        let data_bytes = guard.state.read(State::estimated_memory_bytes);
        assessment = assessment.next(usage, data_bytes);
        guard.publish(assessment.pressure, limit_bytes);

        let gauges = &metrics.gauges;
        let budget_bytes = assessment.budget_bytes.unwrap_or(0);
        gauges.memory_limit_bytes.set(limit_bytes);
        gauges.memory_budget_bytes.set(budget_bytes);
        gauges.memory_data_bytes.set(data_bytes);
        gauges.memory_full.set(guard.is_full().into());

        eviction = eviction.or_else(|| guard.evict(&assessment));
        drop(guard);
        let interval = match eviction {
            Some(_) => EVICTION_INTERVAL,
            None => POLL_INTERVAL,
        };
        tokio::time::sleep(interval).await;
    }
}
