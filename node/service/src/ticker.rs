//! Drives the state's timers. The leader sleeps until the earliest deadline and then proposes a tick, so an idle store
//! writes nothing.

use std::sync::Arc;
use std::time::Duration;

use crate::clock::Clock;
use crate::proposer::Proposer;
use raft::consensus::{Consensus, Role};
use state::commands::Command;
use state::model::{LeaseTime, WallTime};
use storage::shared_state::SharedState;

/// The minimum pause between ticks, so that many deadlines share one entry.
const TICK_PAUSE: Duration = Duration::from_millis(20);
/// Limits the sleep, because the system clock may jump.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// Runs until Raft shuts down. Deadlines are compared with the clock that timestamps entries, so every tick has an
/// effect.
pub async fn run(consensus: Consensus, state: Arc<SharedState>, clock: Clock, proposer: Proposer) {
    let mut role = consensus.watch_role();
    let mut progress = state.progress();
    let takeover = state.takeover_summary();
    loop {
        let leads = role.wait_for(Role::is_leader);
        if leads.await.is_err() {
            return;
        }
        let due = progress.borrow_and_update().deadlines;
        let applied_ms = state.read(|state| state.wall_time_ms());
        let Some(now) = clock.stamp() else { continue };
        // Delays are measured from the state's clock, so a tick must set that back too. A seal stops that clock.
        let is_set_back = now.wall_time_ms < applied_ms && !takeover.borrow().is_sealed();
        let lease = due
            .lease_time_ms
            .map(|at| at.since(LeaseTime(now.lease_time_ms)));
        let wall = due
            .wall_time_ms
            .map(|at| at.since(WallTime(now.wall_time_ms)));
        match lease.into_iter().chain(wall).min() {
            wait_ms if wait_ms == Some(0) || is_set_back => {
                if let Ok(outcome) = proposer.propose(Command::Tick) {
                    let _ = outcome.await;
                }
            }
            wait_ms => {
                let sleep = wait_ms
                    .map_or(SLEEP_MAX, Duration::from_millis)
                    .min(SLEEP_MAX);
                tokio::select! {
                    _ = tokio::time::sleep(sleep) => {}
                    changed = progress.changed() => if changed.is_err() { return },
                    changed = role.changed() => if changed.is_err() { return },
                }
            }
        }
        tokio::time::sleep(TICK_PAUSE).await;
    }
}
