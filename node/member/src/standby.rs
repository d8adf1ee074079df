//! A standby's promotion request and metrics.

use taskstore_proto::v1::{PromoteRequest, StandbyBlocker};
use tokio::sync::watch;

use super::Member;
use super::running::AdminError;
use service::clock::now_ms;
use service::metrics::Metrics;

impl Member {
    /// Records the request, unless the same or a stronger promotion was requested before.
    pub fn promote(&self, request: PromoteRequest) -> Result<(), AdminError> {
        let restore = self.config.restore.as_ref();
        if !restore.is_some_and(|restore| restore.follows) {
            return Err(AdminError::Rejected("this member is not a standby".into()));
        }
        self.promotion.send_if_modified(|before| {
            let is_stronger = request.promotion() > before.promotion();
            if is_stronger {
                *before = request;
            }
            is_stronger
        });
        Ok(())
    }

    pub fn watch_promotion(&self) -> watch::Receiver<PromoteRequest> {
        self.promotion.subscribe()
    }

    pub(super) fn set_standby_gauges(&self, metrics: &Metrics) {
        let standby = self.restore_status().and_then(|restore| restore.standby);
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
