//! A member's lifecycle and status, as the admin port exposes them to the operator.
//!
//! ```text
//! admin port ─▶ Member: phase, readiness, fence, format ─▶ changes ─▶ status stream
//!                 └─▶ Running, once Raft has started: leadership transfer, feature level, access rules
//!                       └─▶ backups, shipping, takeover ─▶ object storage
//! client port ─▶ Member: clients ─▶ the service, once it is open
//! ```
//!
//! The `taskstore` binary builds a `Member` from a `Config`, moves it through its `Phase`s, and hands it the `Running`
//! parts once the volume is accepted.

pub mod backups;
pub mod cgroup;
pub mod changes;
mod clients;
pub mod config;
mod level;
mod phase;
pub mod process;
pub mod running;
pub mod shipping;
mod standby;
pub mod takeover;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::backups::Backups;
pub use self::phase::{Phase, Readiness};
use self::running::{AdminError, Running};
use self::shipping::Shipping;
use crate::cgroup::MemoryCgroup;
use crate::config::Config;
use limits::BufferPlan;
use raft::transport::tls::TlsStore;
use raft::transport::wire::MemberReport;
use service::gate::RequestClass;
use service::metrics::Metrics;
use service::pool::Pool;
use service::{Backend, Service};
use state::model::AccessRow;
use storage::identity::Identity;
use storage::log_store::LogDisk;
use storage::snapshot::Position;
use storage::version::feature_level_known;

/// How long a format request waits for a member that is still checking its volume.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Member {
    pub config: Config,
    /// Derived from the memory limit at startup.
    pub buffers: BufferPlan,
    pub pool: Arc<Pool>,
    pub tls: Arc<TlsStore>,
    pub backups: Backups,
    pub shipping: Shipping,
    phase: watch::Sender<Phase>,
    own: watch::Sender<MemberReport>,
    /// Whether the member has caught up since startup. Only its removal clears this.
    has_caught_up: AtomicBool,
    fenced: watch::Sender<bool>,
    fencing: Mutex<()>,
    log_disk: watch::Sender<Option<LogDisk>>,
    running: OnceLock<Arc<Running>>,
    /// The service, once clients may reach it.
    open: OnceLock<Arc<Service>>,
    inspected: OnceLock<Inspected>,
    format_request: Notify,
    restore: watch::Sender<Option<v1::RestoreStatus>>,
    promotion: watch::Sender<v1::PromoteRequest>,
    /// Why the last look for a successor failed. Empty if it succeeded.
    takeover_problem: watch::Sender<String>,
    /// A takeover permission whose withdrawal must still be shipped.
    withdrawn_takeover: watch::Sender<Option<v1::BackupDestination>>,
    started_at: Instant,
    /// The id of the last signing key that a token named and that no issuer has.
    pub unknown_key: watch::Sender<String>,
    /// The initial access rules: `None` until they are set, `Some(None)` for an open store.
    initial_access: watch::Sender<Option<Option<AccessRow>>>,
}

/// The findings of a member that only inspects its volume.
pub struct Inspected {
    pub raft: v1::RaftStatus,
    /// Whether the volume was ever written to.
    pub is_initialized: bool,
    /// The owner of the volume, if that is not this member.
    pub stamped: Option<Identity>,
}

#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error("the member is {0}")]
    WrongPhase(String),
    #[error("the format request is for {requested:?}, but this member is {own:?}")]
    WrongIdentity {
        requested: v1::Identity,
        own: v1::Identity,
    },
    #[error("the volume is not blank: the member is {0:?}")]
    NotBlank(Phase),
    #[error("{0}")]
    Damaged(String),
    #[error("cannot write the identity file: {0}")]
    Stamp(#[from] io::Error),
}

impl Member {
    pub fn new(config: Config, tls: Arc<TlsStore>) -> Member {
        let initial_access = config.standalone.then(|| config.access.clone());
        let own = MemberReport {
            ready: false,
            disk_high_water: false,
            feature_level_max: feature_level_known(),
            version: env!("CARGO_PKG_VERSION").into(),
        };
        let of_cgroup = || MemoryCgroup::own()?.limit_bytes();
        let limit_bytes = config.memory_limit_bytes.or_else(of_cgroup);
        let buffers = BufferPlan::for_limit(limit_bytes.filter(|bytes| *bytes > 0));
        Member {
            config,
            buffers,
            pool: Pool::new(buffers.pool_bytes),
            tls,
            backups: Backups::default(),
            shipping: Shipping::default(),
            phase: watch::channel(Phase::Recovering).0,
            own: watch::channel(own).0,
            has_caught_up: AtomicBool::new(false),
            fenced: watch::channel(false).0,
            fencing: Mutex::default(),
            log_disk: watch::Sender::default(),
            running: OnceLock::new(),
            open: OnceLock::new(),
            inspected: OnceLock::new(),
            format_request: Notify::new(),
            restore: watch::channel(None).0,
            promotion: watch::Sender::default(),
            takeover_problem: watch::Sender::default(),
            withdrawn_takeover: watch::Sender::default(),
            started_at: Instant::now(),
            unknown_key: watch::Sender::default(),
            initial_access: watch::Sender::new(initial_access),
        }
    }

    /// Sets the access rules now, or as the initial rules if the store is not initialized yet.
    pub async fn set_access(&self, access: Option<AccessRow>) -> Result<(), AdminError> {
        match self.running().filter(|running| running.initialized()) {
            Some(running) => running.set_access(access).await,
            None => {
                self.initial_access.send_replace(Some(access));
                Ok(())
            }
        }
    }

    /// `None` if no initial access rules were set.
    pub fn initial_access(&self) -> Option<Option<AccessRow>> {
        self.initial_access.borrow().clone()
    }

    pub fn phase(&self) -> Phase {
        self.phase.borrow().clone()
    }

    pub fn enter(&self, phase: Phase) {
        tracing::info!(?phase, "entering phase");
        self.phase.send_replace(phase);
    }

    /// Readiness as reported to peers and the operator: caught up, not fenced and not stopping. Unlike the probe, it
    /// ignores takeover, because the store can be healed and updated while it serves no clients.
    fn is_ready(&self) -> bool {
        self.own.borrow().ready && *self.phase.borrow() != Phase::Stopping
    }

    pub fn phase_name(&self) -> String {
        self.phase.borrow().name()
    }

    /// The status reported to peers. A stopping member is not ready, so that it is never the target of a leadership
    /// transfer.
    pub fn report(&self) -> MemberReport {
        MemberReport {
            ready: self.is_ready(),
            ..self.own.borrow().clone()
        }
    }

    /// The status for this member's own use. Here `ready` stays set while it is stopping, because it serves until it
    /// closes.
    pub fn watch_own(&self) -> watch::Receiver<MemberReport> {
        self.own.subscribe()
    }

    pub fn set_ready(&self, ready: bool) {
        self.has_caught_up.store(ready, Ordering::Relaxed);
        self.refresh_readiness();
    }

    pub fn watch_fenced(&self) -> watch::Receiver<bool> {
        self.fenced.subscribe()
    }

    /// Applies a fence that is already stamped on the disk.
    pub fn set_fenced(&self, is_fenced: bool) {
        self.fenced.send_replace(is_fenced);
        if let Some(running) = self.running.get() {
            running.service.gate().set_fenced(is_fenced);
        }
        self.refresh_readiness();
    }

    /// Sets or lifts the fence, stamping it on disk first. Fails if that write fails or Raft is not running. Calls are
    /// serialized and run to completion even if the caller is cancelled, so that disk and memory agree.
    pub async fn fence(self: &Arc<Self>, is_fenced: bool) -> Result<(), VolumeError> {
        let Some(running) = self.running() else {
            return Err(VolumeError::WrongPhase(self.phase_name()));
        };
        let member = self.clone();
        let stamped = host::thread::spawn_blocking(move || {
            let _one = member.fencing.lock();
            running.store_dir.mark_fenced(is_fenced)?;
            tracing::info!(is_fenced, "changed the fence");
            member.set_fenced(is_fenced);
            io::Result::Ok(())
        });
        Ok(stamped.await.map_err(io::Error::other)??)
    }

    fn refresh_readiness(&self) {
        let ready = self.has_caught_up.load(Ordering::Relaxed) && !*self.fenced.borrow();
        self.own
            .send_if_modified(|own| std::mem::replace(&mut own.ready, ready) != ready);
    }

    pub fn note_disk(&self, disk: LogDisk, is_high: bool) {
        self.log_disk.send_replace(Some(disk));
        self.own.send_if_modified(|own| {
            std::mem::replace(&mut own.disk_high_water, is_high) != is_high
        });
    }

    /// Called on each scrape.
    pub fn set_gauges(&self, metrics: &Metrics) {
        let gauges = &metrics.gauges;
        let own = self.own.borrow().clone();
        let facts = self.facts();
        gauges
            .ready
            .set(u64::from(facts.allow(RequestClass::Probe)));
        gauges.sealed.set(u64::from(facts.is_sealed));
        gauges.awaits_check.set(u64::from(facts.awaits_check));
        self.set_standby_gauges(metrics);
        gauges.disk_high_water.set(u64::from(own.disk_high_water));
        if let Ok(memory) = process::memory(std::process::id()) {
            gauges.resident_bytes.set(memory.resident_bytes);
        }
        if let Some(disk) = *self.log_disk.borrow() {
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

    pub fn running(&self) -> Option<Arc<Running>> {
        self.running.get().cloned()
    }

    /// Records the result of `--inspect`.
    pub fn note_inspected(&self, inspected: Inspected) {
        let _ = self.inspected.set(inspected);
    }

    pub fn note_restore(&self, status: v1::RestoreStatus) {
        self.restore.send_replace(Some(status));
    }

    pub fn restore_status(&self) -> Option<v1::RestoreStatus> {
        self.restore.borrow().clone()
    }

    pub fn set_running(&self, running: Arc<Running>) {
        running.service.gate().set_fenced(*self.fenced.borrow());
        let _ = self.running.set(running);
    }

    /// Formats the blank volume, if the request names this member and this volume. Waits for a member that is still
    /// checking its volume.
    pub async fn format(&self, requested: &v1::Identity) -> Result<(), VolumeError> {
        let own = identity_message(&self.config.member);
        if *requested != own {
            let requested = requested.clone();
            return Err(VolumeError::WrongIdentity { requested, own });
        }
        let mut phase = self.phase.subscribe();
        let looked = phase.wait_for(|phase| *phase != Phase::Recovering);
        // A member that is still recovering after the timeout has a log, so its volume is not blank.
        let _ = tokio::time::timeout(FORMAT_TIMEOUT, looked).await;
        match &*phase.borrow_and_update() {
            Phase::Blank => {}
            Phase::Empty => return Ok(()),
            other => return Err(VolumeError::NotBlank(other.clone())),
        }
        self.format_request.notify_one();
        let left_blank = phase.wait_for(|phase| *phase != Phase::Blank).await;
        match left_blank.as_deref() {
            Ok(Phase::Damaged(reason)) => Err(VolumeError::Damaged(reason.clone())),
            Ok(_) => Ok(()),
            Err(_) => Err(VolumeError::WrongPhase(Phase::Stopping.name())),
        }
    }

    pub async fn format_requested(&self) {
        self.format_request.notified().await;
    }

    pub fn status(&self) -> v1::MemberStatus {
        let phase = self.phase();
        let running = self.running();
        let inspected = self.inspected.get();
        let own = self.own.borrow().clone();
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
            ready: self.is_ready(),
            raft: match &running {
                Some(running) => Some(running.raft_status()),
                None => inspected.map(|found| found.raft.clone()),
            },
            certificate_sha256: tls.certificate_sha256.clone(),
            bundle_sha256: tls.bundle_sha256.clone(),
            disk_high_water: own.disk_high_water,
            fenced: *self.fenced.borrow(),
            restore: self.restore_status(),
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
}

pub fn log_id(Position { term, index }: Position) -> v1::LogId {
    v1::LogId { term, index }
}

fn identity_message(identity: &Identity) -> v1::Identity {
    v1::Identity {
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation.into(),
        member_id: identity.member_id.0,
        volume_uid: identity.volume_uid.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use raft::certs::Authority;
    use service::request::{Error, Request};
    use storage::types::MemberId;

    fn member() -> Member {
        let dir = tempfile::tempdir().expect("a directory");
        let id = MemberId::new(1, 1);
        let issued = Authority::new("c").and_then(|authority| authority.member(id));
        issued
            .expect("a certificate")
            .write_to(dir.path())
            .expect("written");
        let tls = TlsStore::load(dir.path()).expect("loaded");
        let identity = Identity {
            cluster_id: "c".into(),
            incarnation: 1,
            member_id: id,
            volume_uid: "v".into(),
        };
        let config = Config::new(PathBuf::new(), identity, "m".into(), PathBuf::new());
        Member::new(config, Arc::new(tls))
    }

    #[tokio::test]
    async fn a_format_request_waits_until_the_volume_is_checked() {
        let member = Arc::new(member());
        let requested = identity_message(&member.config.member);
        let order = {
            let member = member.clone();
            tokio::spawn(async move { member.format(&requested).await })
        };
        tokio::task::yield_now().await;
        member.enter(Phase::Blank);
        member.format_requested().await;
        member.enter(Phase::Empty);
        order.await.expect("no panic").expect("formatted");
    }

    #[tokio::test]
    async fn a_rejected_disk_is_reported_to_clients() {
        let member = member();
        member.enter(Phase::Damaged("bad sector".into()));
        let rejected = member.call(Request::ListMembers, Instant::now()).await;
        assert!(
            matches!(&rejected, Err(Error::Unavailable { reason, .. }) if reason == "the member is damaged"),
            "{rejected:?}"
        );
    }

    #[test]
    fn a_stopping_member_is_never_ready() {
        let member = member();
        member.set_ready(true);
        member.enter(Phase::Serving);
        assert_eq!(member.readiness(), Readiness::Ready);
        assert!(member.status().ready);
        member.enter(Phase::Stopping);
        let reason = "the member is stopping".to_string();
        assert_eq!(member.readiness(), Readiness::NotReady(reason));
        assert!(!member.status().ready);
        assert!(!member.report().ready, "nobody hands over to it");
        assert!(member.watch_own().borrow().ready, "it still serves");
    }

    #[test]
    fn a_fenced_member_is_not_ready_until_the_fence_is_lifted() {
        let member = member();
        member.enter(Phase::Serving);
        member.set_fenced(true);
        member.set_ready(true);
        let reason = "the member is fenced".to_string();
        assert_eq!(member.readiness(), Readiness::NotReady(reason));
        let status = member.status();
        assert_eq!((status.fenced, status.ready), (true, false));
        assert!(
            !member.watch_own().borrow().ready,
            "nobody hands over to it"
        );
        member.set_fenced(false);
        assert_eq!(member.readiness(), Readiness::Ready);
        assert!(member.watch_own().borrow().ready, "it had caught up");
    }
}
