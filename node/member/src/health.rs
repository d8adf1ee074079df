//! A member's phase, and whether it is ready.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::watch;

use super::Phase;
use super::level::LevelTooLow;
use raft::transport::wire::MemberReport;
use storage::log_store::LogDisk;
use storage::version::feature_level_known;

pub struct Health {
    phase: watch::Sender<Phase>,
    own: watch::Sender<MemberReport>,
    /// Whether the member has caught up since startup. Only its removal clears this.
    has_caught_up: AtomicBool,
    /// Why a member that has caught up still waits.
    level_too_low: watch::Sender<Option<LevelTooLow>>,
    fenced: watch::Sender<bool>,
    log_disk: watch::Sender<Option<LogDisk>>,
    low_disk_bytes: AtomicU64,
}

impl Health {
    pub(super) fn new() -> Health {
        Health {
            phase: watch::Sender::new(Phase::Recovering),
            own: watch::Sender::new(MemberReport {
                ready: false,
                disk_high_water: false,
                feature_level_max: feature_level_known(),
                version: env!("CARGO_PKG_VERSION").into(),
            }),
            has_caught_up: AtomicBool::default(),
            level_too_low: watch::Sender::default(),
            fenced: watch::Sender::default(),
            log_disk: watch::Sender::default(),
            low_disk_bytes: AtomicU64::default(),
        }
    }

    pub fn phase(&self) -> Phase {
        self.phase.borrow().clone()
    }

    pub fn enter(&self, phase: Phase) {
        tracing::info!(?phase, "entering phase");
        self.phase.send_replace(phase);
    }

    pub(super) fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// The status for peers and the operator. Ready means caught up, not fenced and not stopping, so a stopping member
    /// is never the target of a leadership transfer. Unlike the probe, it ignores takeover, because the store can be
    /// healed and updated while it serves no clients.
    pub fn report(&self) -> MemberReport {
        let mut report = self.own.borrow().clone();
        report.ready &= *self.phase.borrow() != Phase::Stopping;
        report
    }

    /// The status for this member's own use. Here `ready` stays set while it is stopping, because it serves until it
    /// closes.
    pub fn watch_own(&self) -> watch::Receiver<MemberReport> {
        self.own.subscribe()
    }

    pub fn set_caught_up(&self, has_caught_up: bool) {
        self.has_caught_up.store(has_caught_up, Ordering::Relaxed);
        self.refresh_readiness();
    }

    pub(super) fn level_too_low(&self) -> Option<LevelTooLow> {
        *self.level_too_low.borrow()
    }

    pub(super) fn set_level_too_low(&self, reason: Option<LevelTooLow>) {
        self.level_too_low.send_replace(reason);
    }

    pub(super) fn is_fenced(&self) -> bool {
        *self.fenced.borrow()
    }

    pub fn watch_fenced(&self) -> watch::Receiver<bool> {
        self.fenced.subscribe()
    }

    pub(super) fn set_fenced(&self, is_fenced: bool) {
        self.fenced.send_replace(is_fenced);
        self.refresh_readiness();
    }

    fn refresh_readiness(&self) {
        let ready = self.has_caught_up.load(Ordering::Relaxed) && !self.is_fenced();
        self.own
            .send_if_modified(|own| std::mem::replace(&mut own.ready, ready) != ready);
    }

    pub(super) fn log_disk(&self) -> Option<LogDisk> {
        *self.log_disk.borrow()
    }

    pub(super) fn low_disk_bytes(&self) -> u64 {
        self.low_disk_bytes.load(Ordering::Relaxed)
    }

    /// The operator learns of it with the next status, within a heartbeat.
    pub fn set_low_disk_bytes(&self, bytes: u64) {
        self.low_disk_bytes.store(bytes, Ordering::Relaxed);
    }

    pub fn note_disk(&self, disk: LogDisk, is_high: bool) {
        self.log_disk.send_replace(Some(disk));
        self.own.send_if_modified(|own| {
            std::mem::replace(&mut own.disk_high_water, is_high) != is_high
        });
    }
}
