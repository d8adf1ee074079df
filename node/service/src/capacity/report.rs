//! Reports capacity in metrics, in the log and in the member's status.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::time::Instant;

use crate::leader::Leader;
use crate::metrics::Metrics;
use limits::{NAMESPACES_MEASURED_MAX, PAGE_SIZE_MAX};
use state::State;
use state::model::{Evicted, Evictions, Name, Resource};
use storage::shared_state::SharedState;

const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Reporter {
    /// The evictions that were logged already, or replayed at startup.
    logged: BTreeMap<Option<Name>, Evictions>,
    logged_at: Option<Instant>,
    was_full: bool,
}

impl Reporter {
    /// Returns `None` while the store has no budgets.
    pub async fn report(
        &mut self,
        leader: &Leader,
        metrics: &Metrics,
    ) -> Option<v1::CapacityStatus> {
        let (gauges, limit_bytes) = (&metrics.gauges, leader.capacity.memory_limit_bytes());
        let read = |state: &State| state.tables().capacity.zip(state.capacity_status());
        gauges.memory_limit_bytes.set(limit_bytes.unwrap_or(0));
        let Some((row, status)) = leader.state.read(read) else {
            gauges
                .memory_data_bytes
                .set(leader.state.read(State::estimated_memory_bytes));
            gauges
                .memory_budget_bytes
                .set(limit_bytes.map_or(0, super::legacy::budget_bytes));
            gauges
                .memory_full
                .set(leader.capacity.guard.is_full().into());
            return None;
        };
        gauges.memory_data_bytes.set(
            leader
                .state
                .read(|state| state.total_bytes(Resource::Memory)),
        );
        gauges.memory_budget_bytes.set(row.budgets.memory.bytes);
        gauges.storage_budget_bytes.set(row.budgets.storage.bytes);
        // While the log is replayed, the counts are below those that this member has reported before.
        let is_ready = leader.own_report.borrow().ready;
        if is_ready {
            metrics.set_evicted(row.evicted);
        }
        self.log_evictions(&leader.state, is_ready);

        let mut namespaces = fullest_first(&leader.state).await;
        let full: Vec<&str> = namespaces.iter().filter_map(full_message).collect();
        let status = v1::CapacityStatus {
            full_namespaces: full.len() as u32,
            full_message: full.first().copied().unwrap_or_default().to_owned(),
            ..status
        };
        self.log_fullness(&status);
        let mut memory = namespaces.iter().filter_map(|it| it.memory.as_ref());
        gauges
            .memory_full
            .set(memory.any(|it| !it.full_message.is_empty()).into());
        namespaces.truncate(match leader.consensus.role().is_leader() {
            true => NAMESPACES_MEASURED_MAX,
            false => 0,
        });
        metrics.set_namespaces(&namespaces);
        Some(status)
    }

    fn log_fullness(&mut self, status: &v1::CapacityStatus) {
        let is_full = status.full_namespaces > 0;
        match (std::mem::replace(&mut self.was_full, is_full), is_full) {
            (false, true) => tracing::warn!(reason = status.full_message, "rejecting creates"),
            (true, false) => tracing::info!("no namespace is at its limit; accepting creates"),
            _ => {}
        }
    }

    fn log_evictions(&mut self, state: &SharedState, is_ready: bool) {
        if self.logged_at.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        let now = state.read(|state| state.evictions().collect());
        let before = std::mem::replace(&mut self.logged, now);
        let changed = self
            .logged
            .iter()
            .filter(|(name, now)| is_ready && before.get(name) != Some(now));
        for (name, now) in changed {
            let before = before.get(name).copied().unwrap_or_default();
            // A snapshot from the leader resets the counts.
            let since = |what| {
                now[what as usize]
                    .checked_sub(before[what as usize])
                    .unwrap_or(now[what as usize])
            };
            let [tasks, errors, tombstones, progress] = Evicted::ALL.map(since);
            let namespace = name.as_ref().map(Name::as_str);
            tracing::warn!(
                namespace,
                tasks,
                errors,
                tombstones,
                progress,
                "evicted history for lack of space"
            );
            self.logged_at = Some(Instant::now());
        }
    }
}

/// Reads in pages, because a read blocks apply.
async fn fullest_first(state: &SharedState) -> Vec<v1::ListedNamespace> {
    let (mut all, mut next) = state.read(|state| state.list_namespaces(None, "", PAGE_SIZE_MAX));
    while let Some(from) = next {
        tokio::task::yield_now().await;
        let page = state.read(|state| state.list_namespaces(None, from.as_str(), PAGE_SIZE_MAX));
        all.extend(page.0);
        next = page.1;
    }
    all.sort_by_cached_key(|namespace| {
        let permille = |it: &v1::NamespaceUsage| it.used_bytes * 1_000 / it.limit_bytes.max(1);
        Reverse(usages(namespace).map(permille).max())
    });
    all
}

fn usages(namespace: &v1::ListedNamespace) -> impl Iterator<Item = &v1::NamespaceUsage> {
    namespace.memory.iter().chain(&namespace.storage)
}

fn full_message(namespace: &v1::ListedNamespace) -> Option<&str> {
    let mut messages = usages(namespace).map(|it| it.full_message.as_str());
    messages.find(|message| !message.is_empty())
}
