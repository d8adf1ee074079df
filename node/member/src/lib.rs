//! A member's lifecycle and status, as the admin port exposes them to the operator.
//!
//! ```text
//! admin port ─▶ Member: health, bootstrap, restore ─▶ changes ─▶ status stream
//!                 └─▶ Running, once Raft has started: leadership transfer, feature level, access rules
//!                       └─▶ backups, shipping, takeover ─▶ object storage
//! client port ─▶ Member: clients ─▶ the service, once it is open
//! ```
//!
//! `app` builds a `Member` from a `Config`, moves it through its `Phase`s, and hands it the `Running`
//! parts once the volume is accepted.

pub mod backups;
mod bootstrap;
pub mod cgroup;
pub mod changes;
mod clients;
pub mod config;
mod health;
pub mod level;
mod phase;
pub mod process;
pub mod replication;
mod restore_progress;
pub mod running;
mod settings;
pub mod shared_client;
pub mod shipping;
mod status;
pub mod takeover;
pub mod target;
mod usage;

use std::io;
use std::sync::{Arc, Mutex, OnceLock};

use taskstore_proto::v1;
use tokio::sync::watch;

use self::backups::Backups;
pub use self::bootstrap::{Bootstrap, Inspected, VolumeError};
use self::cgroup::MemoryCgroup;
use self::config::Config;
pub use self::health::Health;
pub use self::phase::{Phase, Readiness};
pub use self::restore_progress::Restore;
use self::running::Running;
use self::shipping::Shipping;
use self::takeover::Takeover;
use backup::predecessors::Strangers;
use limits::BufferPlan;
use raft::transport::tls::TlsStore;
use service::Service;
use service::pool::Pool;
use storage::snapshot::Position;
use storage::watchdog::Watchdog;

pub struct Member {
    pub config: Config,
    /// Derived from the memory limit at startup.
    pub buffers: BufferPlan,
    pub pool: Arc<Pool>,
    pub tls: Arc<TlsStore>,
    /// The id of the last signing key that a token named and that no issuer has.
    pub unknown_key: watch::Sender<String>,
    pub health: Health,
    /// The source of the disk's health, in every phase.
    pub watchdog: Arc<Watchdog>,
    pub bootstrap: Bootstrap,
    pub restore: Restore,
    pub backups: Backups,
    pub shipping: Shipping,
    pub strangers: Strangers,
    takeover: Takeover,
    /// Serializes changes of the fence.
    fencing: Mutex<()>,
    running: OnceLock<Arc<Running>>,
    /// The service, once clients may reach it.
    open: OnceLock<Arc<Service>>,
}

impl Member {
    pub fn new(config: Config, tls: Arc<TlsStore>) -> Member {
        let of_cgroup = || MemoryCgroup::own()?.limit_bytes();
        let limit_bytes = config.memory_limit_bytes.or_else(of_cgroup);
        let buffers = BufferPlan::for_limit(limit_bytes.filter(|bytes| *bytes > 0));
        Member {
            buffers,
            pool: Pool::new(buffers.pool_bytes),
            tls,
            unknown_key: watch::Sender::default(),
            health: Health::new(),
            watchdog: Watchdog::for_volume(&config.data_dir),
            bootstrap: Bootstrap::new(&config),
            restore: Restore::new(),
            backups: Backups::default(),
            shipping: Shipping::default(),
            strangers: Strangers::default(),
            takeover: Takeover::default(),
            fencing: Mutex::default(),
            running: OnceLock::new(),
            open: OnceLock::new(),
            config,
        }
    }

    /// Applies a fence that is already stamped on the disk.
    pub fn set_fenced(&self, is_fenced: bool) {
        self.health.set_fenced(is_fenced);
        if let Some(running) = self.running.get() {
            running.service.gate().set_fenced(is_fenced);
        }
    }

    /// Sets or lifts the fence, stamping it on disk first. Fails if that write fails or Raft is not running. Calls are
    /// serialized and run to completion even if the caller is cancelled, so that disk and memory agree.
    pub async fn fence(self: &Arc<Self>, is_fenced: bool) -> Result<(), VolumeError> {
        let Some(running) = self.running() else {
            return Err(VolumeError::WrongPhase(self.health.phase().name()));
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

    pub fn running(&self) -> Option<Arc<Running>> {
        self.running.get().cloned()
    }

    pub fn set_running(&self, running: Arc<Running>) {
        running.service.gate().set_fenced(self.health.is_fenced());
        let _ = self.running.set(running);
    }
}

pub fn log_id(Position { term, index }: Position) -> v1::LogId {
    v1::LogId { term, index }
}

#[cfg(test)]
mod tests;
