//! Watches everything that a member's status reports.

use std::sync::Arc;

use taskstore_proto::v1;
use tokio::sync::watch;

use super::{Member, Phase};
use raft::consensus::MetricsWatch;
use raft::transport::wire::MemberReport;
use storage::types::MemberId;
use storage::watchdog::DiskHealth;

/// One watcher's subscription. Keep it for the watcher's lifetime, so that no change is missed or reported twice.
pub struct Changes {
    member: Arc<Member>,
    phase: watch::Receiver<Phase>,
    own: watch::Receiver<MemberReport>,
    fenced: watch::Receiver<bool>,
    disk: watch::Receiver<DiskHealth>,
    restore: watch::Receiver<Option<v1::RestoreStatus>>,
    takeover: watch::Receiver<()>,
    /// `None` until Raft runs. The start of Raft is a change of phase, so it is noticed.
    metrics: Option<MetricsWatch>,
    leader: Option<watch::Receiver<Option<MemberId>>>,
}

impl Changes {
    pub fn of(member: Arc<Member>) -> Changes {
        Changes {
            phase: member.health.watch_phase(),
            own: member.health.watch_own(),
            fenced: member.health.watch_fenced(),
            disk: member.watchdog.watch_health(),
            restore: member.restore.watch_status(),
            takeover: member.takeover.changed.subscribe(),
            member,
            metrics: None,
            leader: None,
        }
    }

    /// Returns the current status and marks it as seen.
    pub fn status(&mut self) -> v1::MemberStatus {
        self.phase.mark_unchanged();
        self.own.mark_unchanged();
        self.fenced.mark_unchanged();
        self.disk.mark_unchanged();
        self.restore.mark_unchanged();
        self.takeover.mark_unchanged();
        if self.metrics.is_none() {
            let running = self.member.running();
            self.metrics = running.as_ref().map(|is| is.consensus.watch_metrics());
            self.leader = running.as_ref().map(|is| is.heard_leader.clone());
        }
        if let Some(leader) = &mut self.leader {
            leader.mark_unchanged();
        }
        if let Some(metrics) = &mut self.metrics {
            metrics.current();
        }
        self.member.status()
    }

    /// Waits until the status may have changed.
    pub async fn changed(&mut self) {
        // The last two branches never fire before Raft runs or after it has ended.
        tokio::select! {
            _ = self.phase.changed() => {}
            _ = self.own.changed() => {}
            _ = self.fenced.changed() => {}
            _ = self.disk.changed() => {}
            _ = self.restore.changed() => {}
            _ = self.takeover.changed() => {}
            Some(true) = async { Some(self.metrics.as_mut()?.changed().await) } => {}
            Some(Ok(())) = async { Some(self.leader.as_mut()?.changed().await) } => {}
        }
    }
}
