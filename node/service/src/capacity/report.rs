//! Reports capacity in metrics, in the log and in the member's status.

use std::collections::BTreeMap;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::time::Instant;

use crate::leader::Leader;
use crate::metrics::Metrics;
use limits::NAMESPACES_MEASURED_MAX;
use state::State;
use state::model::{Evicted, Evictions, Name, Resource};
use state::query::Survey;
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
        gauges.memory_data_bytes.set(
            leader
                .state
                .read(|state| state.total_bytes(Resource::Memory)),
        );
        let (row, status) = leader.state.read(read)?;
        gauges.memory_budget_bytes.set(row.budgets.memory.bytes);
        gauges.storage_budget_bytes.set(row.budgets.storage.bytes);
        // While the log is replayed, the counts are below those that this member has reported before.
        let is_ready = leader.own_report.borrow().ready;
        if is_ready {
            metrics.set_evicted(row.evicted);
        }
        self.log_evictions(&leader.state, is_ready);

        let measured_max = match leader.consensus.role().is_leader() {
            true => NAMESPACES_MEASURED_MAX,
            false => 0,
        };
        let survey = survey(&leader.state, measured_max).await;
        let status = v1::CapacityStatus {
            full_namespaces: survey.full_namespaces,
            full_message: survey
                .shortage()
                .map(ToString::to_string)
                .unwrap_or_default(),
            ..status
        };
        self.log_fullness(&status);
        gauges.memory_full.set(survey.is_memory_full.into());
        metrics.set_namespaces(&leader.state.read(|state| state.fullest_namespaces(&survey)));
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
async fn survey(state: &SharedState, fullest_max: usize) -> Survey {
    let mut survey = Survey::of_fullest(fullest_max);
    let mut next = state.read(|state| state.survey_namespaces(&mut survey, ""));
    while let Some(from) = next {
        tokio::task::yield_now().await;
        next = state.read(|state| state.survey_namespaces(&mut survey, from.as_str()));
    }
    survey
}
