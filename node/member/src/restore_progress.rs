//! The progress of a restore or a standby, and the request to promote the standby.

use taskstore_proto::v1::{DataUsage, PromoteRequest, RestoreStatus, StandbyBlocker};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Member;
use super::running::AdminError;
use service::clock::now_ms;
use service::metrics::Metrics;

pub struct Restore {
    status: watch::Sender<Option<RestoreStatus>>,
    promotion: watch::Sender<PromoteRequest>,
    source_usage: watch::Sender<Option<DataUsage>>,
    started_at: Instant,
}

impl Member {
    /// Records the request, unless the same or a stronger promotion was requested before.
    pub fn promote(&self, request: PromoteRequest) -> Result<(), AdminError> {
        let restore = self.config.restore.as_ref();
        if !restore.is_some_and(|restore| restore.follows) {
            return Err(AdminError::Rejected("this member is not a standby".into()));
        }
        self.restore.promotion.send_if_modified(|before| {
            let is_stronger = request.promotion() > before.promotion();
            if is_stronger {
                *before = request;
            }
            is_stronger
        });
        Ok(())
    }
}

impl Restore {
    pub(super) fn new() -> Restore {
        Restore {
            status: watch::Sender::default(),
            promotion: watch::Sender::default(),
            source_usage: watch::Sender::default(),
            started_at: Instant::now(),
        }
    }

    pub fn status(&self) -> Option<RestoreStatus> {
        self.status.borrow().clone()
    }

    pub fn set_status(&self, status: RestoreStatus) {
        self.status.send_replace(Some(status));
    }

    pub(super) fn source_usage(&self) -> Option<DataUsage> {
        *self.source_usage.borrow()
    }

    pub fn set_source_usage(&self, usage: Option<DataUsage>) {
        if self.source_usage.send_replace(usage) != usage {
            self.status.send_modify(|_| {});
        }
    }

    pub(super) fn watch_status(&self) -> watch::Receiver<Option<RestoreStatus>> {
        self.status.subscribe()
    }

    pub fn watch_promotion(&self) -> watch::Receiver<PromoteRequest> {
        self.promotion.subscribe()
    }

    pub(super) fn set_standby_gauges(&self, metrics: &Metrics) {
        let standby = self.status().and_then(|restore| restore.standby);
        let lag_ms = standby.as_ref().map_or(0, |standby| match standby.log_id {
            Some(_) => now_ms().saturating_sub(standby.wall_time_ms),
            None => self.started_at.elapsed().as_millis() as u64,
        });
        metrics.gauges.standby_lag.set(lag_ms / 1_000);
        let standby = standby.unwrap_or_default();
        let index = standby.log_id.unwrap_or_default().index;
        metrics.gauges.standby_applied_index.set(index);
        let blocker = Some(standby.blocker()).filter(|it| *it != StandbyBlocker::Unspecified);
        metrics.set_standby_blocked(blocker.map(|blocker| {
            let name = blocker.as_str_name();
            name.trim_start_matches("STANDBY_BLOCKER_").to_lowercase()
        }));
    }
}
