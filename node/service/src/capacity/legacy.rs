//! The memory guard of a store below feature level 7, which has no budgets. The leader judges by its own memory limit:
//! it evicts finished tasks through the log, and rejects new work before proposing it.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::{AttemptError, commit_timeout, flatten};
use crate::leader::Leader;
use crate::request::Error;
use limits::FINISHED_AGE_MS_MIN;
use state::State;
use state::commands::{Command, Evict};
use state::model::{Feature, Rejection};

/// The store can exceed its budget by what it applies in this time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Leader {
    /// Decides whether a full store admits a command that may add rows.
    pub(crate) async fn admit_while_full(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Result<(), AttemptError> {
        let is_admitted = || {
            self.capacity
                .guard
                .admits(self.state.read(|state| state.growth(command)))
        };
        if is_admitted() {
            return Ok(());
        }
        // Clients take QUEUE_FULL to mean that no attempt was applied, but an earlier one may still be in flight. It
        // is applied before this tick is.
        let barrier = self.proposer.propose(Command::Tick)?;
        let barrier = tokio::time::timeout_at(deadline, barrier).await;
        flatten(barrier.map_err(commit_timeout)?)?;
        let limit_mib = self.capacity.memory_limit_bytes().unwrap_or(0) >> 20;
        let bound = format!("the data that fits in a member's memory limit of {limit_mib} MiB");
        match is_admitted() {
            true => Ok(()),
            false => Err(Error::Rejected(Rejection::Full { bound }).into()),
        }
    }
}

pub(super) fn budget_bytes(limit_bytes: u64) -> u64 {
    let available = limit_bytes.saturating_sub(192 << 20);
    available.max(limit_bytes / 4) / 9 * 4
}

/// Runs until the store has budgets.
pub(super) async fn run(service: &Weak<Leader>) {
    while let Some(leader) = service.upgrade() {
        let read = |state: &State| {
            (
                state.tables().capacity.is_some(),
                state.estimated_memory_bytes(),
            )
        };
        let (has_budgets, data_bytes) = leader.state.read(read);
        let limit_bytes = leader
            .capacity
            .memory_limit_bytes()
            .filter(|_| !has_budgets);
        let step_bytes = limit_bytes.map_or(u64::MAX, |bytes| budget_bytes(bytes) / 16);
        let sixteenths = data_bytes / step_bytes.max(1);
        leader.capacity.guard.set(sixteenths);
        if has_budgets {
            return;
        }
        let has_evicted = evict(&leader, sixteenths, step_bytes).await.is_some();
        drop(leader);
        if !has_evicted {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Eviction starts before the store is full, so that finished tasks never cause a rejection. The youngest go last.
async fn evict(leader: &Leader, sixteenths: u64, tombstone_bytes_max: u64) -> Option<()> {
    let age_ms = match sixteenths {
        ..14 => return None,
        14 => FINISHED_AGE_MS_MIN,
        15..18 => FINISHED_AGE_MS_MIN / 12,
        18.. => 0,
    };
    let evict = Evict {
        finished_until_ms: leader.clock.stamp()?.wall_time_ms.saturating_sub(age_ms),
        tombstone_bytes_max,
    };
    // An upgraded store is about to get its budgets, and must keep the history that it has.
    let is_due = |state: &State| {
        !state.feature_level().has(Feature::Budgets)
            && !state.takeover_summary().is_sealed()
            && state.can_evict(evict)
    };
    (leader.own_report.borrow().ready && leader.state.read(is_due)).then_some(())?;
    let outcome = leader.proposer.propose(Command::Evict(evict)).ok()?;
    flatten(outcome.await).ok().map(drop)
}
