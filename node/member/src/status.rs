//! A member's status for the operator, and its gauges.

use taskstore_proto::v1;

use super::{Member, Phase, process};
use service::Backend;
use service::gate::RequestClass;
use service::metrics::Metrics;
use storage::identity::Identity;
use storage::watchdog::DiskHealth;

impl Member {
    pub fn status(&self) -> v1::MemberStatus {
        let phase = self.health.phase();
        let running = self.running();
        let inspected = self.bootstrap.inspected.get();
        let own = self.health.report();
        let disk = self.watchdog.health();
        let tls = self.tls.current();
        v1::MemberStatus {
            identity: Some(identity_message(&self.config.member)),
            phase: phase.message().into(),
            version: own.version,
            feature_level_max: own.feature_level_max.0,
            feature_level_needed: match phase {
                Phase::TooOld(level) => level.0,
                _ => 0,
            },
            damage: match phase {
                Phase::Damaged(reason) => reason,
                _ => String::new(),
            },
            initialized: match &running {
                Some(running) => running.initialized(),
                None => inspected.is_some_and(|found| found.is_initialized),
            },
            ready: own.ready,
            raft: match &running {
                Some(running) => Some(running.raft_status()),
                None => inspected.map(|found| found.raft.clone()),
            },
            certificate_sha256: tls.certificate_sha256.clone(),
            bundle_sha256: tls.bundle_sha256.clone(),
            disk_high_water: own.disk_high_water,
            disk_stalled: disk.is_stalled(),
            sync_hung: disk == DiskHealth::SyncHung,
            commit_stalled: running
                .as_ref()
                .is_some_and(|it| it.replication.is_commit_stalled()),
            supports_stop_before: true,
            low_disk_bytes: self.health.low_disk_bytes(),
            source_usage: self.restore.source_usage(),
            fenced: self.health.is_fenced(),
            restore: self.restore.status(),
            stamped: inspected.and_then(|found| found.stamped.as_ref().map(identity_message)),
            unknown_key: self.unknown_key.borrow().clone(),
            capacity: running
                .as_ref()
                .and_then(|running| running.service.capacity_status()),
            ownership: running
                .as_ref()
                .and_then(|running| running.state.read(|state| state.ownership_status())),
            takeover: running.and_then(|running| self.takeover_status(&running)),
        }
    }

    /// Called on each scrape.
    pub fn set_gauges(&self, metrics: &Metrics) {
        let gauges = &metrics.gauges;
        let own = self.health.report();
        let facts = self.facts();
        gauges
            .ready
            .set(u64::from(facts.allow(RequestClass::Probe)));
        gauges.sealed.set(u64::from(facts.is_sealed));
        gauges.awaits_check.set(u64::from(facts.awaits_check));
        self.restore.set_standby_gauges(metrics);
        gauges.disk_high_water.set(u64::from(own.disk_high_water));
        let disk = self.watchdog.health();
        gauges.disk_stalled.set(u64::from(disk.is_stalled()));
        if let Ok(memory) = process::memory(std::process::id()) {
            gauges.resident_bytes.set(memory.resident_bytes);
        }
        if let Some(disk) = self.health.log_disk() {
            gauges.log_bytes.set(disk.budget_bytes);
            gauges.log_live_bytes.set(disk.used_bytes);
        }
        if let Some(running) = self.running() {
            running.set_gauges(metrics);
            let (applied_index, wall_time_ms) = running.applied();
            let shipped = self.shipping.shipped();
            let last = shipped.as_ref().and_then(|shipped| shipped.shipped_to);
            gauges
                .log_shipped_index
                .set(last.map_or(0, |last| last.index));
            let unshipped = shipped.filter(|_| last.is_none_or(|last| last.index < applied_index));
            let unshipped_ms = unshipped.map(|is| wall_time_ms.saturating_sub(is.wall_time_ms));
            gauges.log_unshipped_ms.set(unshipped_ms.unwrap_or(0));
        }
    }
}

pub(super) fn identity_message(identity: &Identity) -> v1::Identity {
    v1::Identity {
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation.into(),
        member_id: identity.member_id.0,
        volume_uid: identity.volume_uid.clone(),
    }
}
