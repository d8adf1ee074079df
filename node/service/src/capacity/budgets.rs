//! Has the leader replicate the lowest budgets among the voters.

use std::sync::Weak;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::leader::Leader;
use crate::peer::query_member;
use crate::request::{Request, Response};
use state::State;
use state::commands::Command;
use state::model::{Budget, ByResource, Level};
use storage::types::MemberId;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A store serves only once it has its budgets.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until the service is dropped.
pub(super) async fn run(service: &Weak<Leader>) {
    while let Some(leader) = service.upgrade() {
        let mut role = leader.consensus.watch_role();
        // Marks the role as seen. Otherwise the wait below would end at once.
        let leads = role.borrow_and_update().is_leader();
        let read = |state: &State| {
            let may_set = state.feature_level() >= Level::FIRST_SERVED
                && !state.takeover_summary().is_sealed();
            (may_set, state.tables().capacity.map(|row| row.budgets))
        };
        let (may_set, current) = leader.state.read(read);
        if may_set
            && leads
            && let Some(budgets) = next(current, &query_voters(&leader).await)
        {
            let (memory_bytes, storage_bytes) = (budgets.memory.bytes, budgets.storage.bytes);
            let deadline = Instant::now() + POLL_INTERVAL;
            if leader
                .write(&Command::SetBudgets(budgets), deadline)
                .await
                .is_ok()
            {
                tracing::info!(memory_bytes, storage_bytes, "set the store's budgets");
            }
        }
        drop(leader);
        tokio::select! {
            () = sleep(current.map_or(FIRST_POLL_INTERVAL, |_| POLL_INTERVAL)) => {}
            changed = role.changed() => if changed.is_err() { return },
        }
    }
}

/// A voter and its budgets, or `None` if it did not respond.
type Report = (u64, Option<ByResource<u64>>);

async fn query_voters(leader: &Leader) -> Vec<Report> {
    let (consensus, metrics) = (&leader.consensus, leader.consensus.metrics());
    let until = Instant::now() + REQUEST_TIMEOUT;
    let voters = metrics
        .membership_config
        .voter_ids()
        .map(async |id: MemberId| {
            if id == metrics.id {
                return (id.0, leader.capacity.own_budgets(&leader.state));
            }
            match query_member(consensus, &leader.peers, id, Request::GetBudgets, until).await {
                Some(Response::Budgets(budgets)) => (id.0, budgets),
                _ => (id.0, None),
            }
        });
    join_all(voters).await
}

/// The budgets to propose, if they change. A silent voter may have the lowest, so until it responds they only fall.
fn next(current: Option<ByResource<Budget>>, reports: &[Report]) -> Option<ByResource<Budget>> {
    let is_complete = reports.iter().all(|(_, budgets)| budgets.is_some());
    let ByResource { memory, storage } = ByResource::from_fn(|resource| {
        let reported = reports.iter().filter_map(|&(member_id, budgets)| {
            let bytes = budgets?[resource];
            Some(Budget { bytes, member_id })
        });
        let lowest = reported.min()?;
        let current = current.map(|budgets| budgets[resource]);
        Some(
            current
                .filter(|it| !is_complete && it.bytes <= lowest.bytes)
                .unwrap_or(lowest),
        )
    });
    let next = Some(ByResource {
        memory: memory?,
        storage: storage?,
    });
    next.filter(|_| next != current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_fall_at_once_and_rise_only_when_every_voter_has_reported() {
        let own = |memory, storage| Some(ByResource { memory, storage });
        let budgets = |memory, storage| {
            let budget = |(bytes, member_id)| Budget { bytes, member_id };
            Some(ByResource {
                memory: budget(memory),
                storage: budget(storage),
            })
        };
        let current = budgets((10, 1), (20, 2));
        assert_eq!(
            next(None, &[(1, own(10, 30)), (2, own(10, 20)), (3, None)]),
            current
        );
        assert_eq!(next(None, &[(1, None)]), None);
        assert_eq!(next(current, &[(1, own(10, 30)), (2, own(10, 20))]), None);
        assert_eq!(next(current, &[(1, None), (2, own(99, 99))]), None);
        assert_eq!(
            next(current, &[(1, None), (2, own(5, 99))]),
            budgets((5, 2), (20, 2))
        );
        assert_eq!(
            next(current, &[(2, own(99, 99)), (3, own(50, 99))]),
            budgets((50, 3), (99, 2))
        );
    }
}
