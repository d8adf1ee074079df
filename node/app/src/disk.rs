//! Opens the member's disk before Raft starts: locks the volume, reads the stamp (or formats on the operator's
//! request), runs the startup checks and loads the state.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;

use crate::apply_monitor::ApplyMonitor;
use member::config::Config;
use member::{Member, Phase};
use service::metrics::Metrics;
use storage::background::blocking;
use storage::compaction::compact_if_full;
use storage::identity::{Content, StoreDir, Volume};
use storage::log::disk::SystemDisk;
use storage::log::{Geometry, LogHooks, end_process};
use storage::log_store::{LogOptions, LogStore};
use storage::open::{load, purge_hook};
use storage::rewrite::Successor;
use storage::shared_state::SharedState;
use storage::start::{StartError, StartOptions};
use storage::version::feature_level_known;

const LOCK_RETRY: Duration = Duration::from_millis(100);

pub enum Opened {
    Ready(Box<Disk>),
    /// Raft must not start on this disk, for example because the member was removed or the disk is damaged.
    Idle(Phase),
}

/// An open disk. It holds the volume's lock until it is dropped.
pub struct Disk {
    pub home: StoreDir,
    pub log: LogStore,
    pub store: Arc<SharedState>,
    _volume: Arc<Volume>,
}

/// An error is not a verdict on the disk, so a restart may succeed. A standalone member has no operator to report to,
/// so it also fails if the disk is rejected.
pub async fn open(
    member: &Arc<Member>,
    metrics: &Arc<Metrics>,
    apply_monitor: &Arc<ApplyMonitor>,
) -> anyhow::Result<Opened> {
    match open_disk(member, metrics, apply_monitor).await {
        Ok(disk) => Ok(Opened::Ready(Box::new(disk))),
        Err(error) if member.config.standalone => {
            Err(error).with_context(|| member.config.data_dir.display().to_string())
        }
        Err(error) => phase_of(error).map(Opened::Idle),
    }
}

/// Maps a startup failure to the phase to report. An I/O error is not a verdict on the disk, and stays an error.
pub fn phase_of(error: StartError) -> anyhow::Result<Phase> {
    tracing::error!(%error, "cannot start the member");
    match error {
        StartError::Damaged(reason) => Ok(Phase::Damaged(reason)),
        StartError::Removed => Ok(Phase::Removed),
        StartError::TooOld { level } => Ok(Phase::TooOld(level)),
        StartError::Io(error) => Err(error).context("disk I/O"),
    }
}

async fn open_disk(
    member: &Arc<Member>,
    metrics: &Arc<Metrics>,
    apply_monitor: &Arc<ApplyMonitor>,
) -> Result<Disk, StartError> {
    let config = &member.config;
    let identity = &config.member;
    let volume = open_volume(member).await?;
    let home = match stamped(&volume).await? {
        Some(home) => home,
        None => {
            if !config.standalone {
                member.health.enter(Phase::Blank);
                member.bootstrap.format_requested().await;
            }
            let (volume, identity) = (volume.clone(), identity.clone());
            let geometry = Geometry::for_budget(config.log_budget_bytes);
            blocking(move || volume.format(identity, geometry)).await?
        }
    };
    let flush_seconds = metrics.log_flush_seconds.clone();
    let options = StartOptions {
        log: LogOptions {
            ring_bytes_max: member.buffers.log_ring_bytes,
            ..LogOptions::default()
        },
        disk: SystemDisk,
        hooks: LogHooks {
            purged: Some(purge_hook(home.snapshots_directory())),
            wrote: Some(Arc::new(move |took| {
                flush_seconds.observe(took.as_secs_f64())
            })),
            ..LogHooks::only_fatal(end_process())
        },
    };
    let mut loaded = load(&home, identity, options, member.buffers).await?;
    finish_switch(&volume, &home).await?;
    if loaded.torn_frames > 0 {
        metrics.log_torn_frames.inc_by(loaded.torn_frames.into());
        tracing::warn!(
            "truncated a torn, unacknowledged frame at the end of the log after a power loss"
        );
    }
    loaded.store.observe_apply(apply_monitor.clone());
    compact_if_full(&mut loaded.log, &loaded.store).await?;
    tracing::info!(base = ?loaded.base, "disk accepted");
    Ok(Disk {
        home,
        log: loaded.log,
        store: loaded.store,
        _volume: volume,
    })
}

/// Returns the volume's active directory, or `None` if it is blank. Every start calls this first, because it rejects a
/// feature level above this build's, whose formats may differ.
pub async fn stamped(volume: &Arc<Volume>) -> Result<Option<StoreDir>, StartError> {
    let volume = volume.clone();
    let Content::Stamped(home) = blocking(move || volume.content()).await? else {
        return Ok(None);
    };
    match home.stamp().feature_level {
        level if level > feature_level_known() => Err(StartError::TooOld { level }),
        _ => Ok(Some(home)),
    }
}

/// Completes an identity rewrite that was interrupted after its switch. Call it only for a verified directory.
pub async fn finish_switch(volume: &Arc<Volume>, home: &StoreDir) -> Result<(), StartError> {
    let (volume, home) = (volume.clone(), home.clone());
    Ok(blocking(move || volume.finish_switch(&home)).await?)
}

/// Opens and locks the volume. Waits for the previous container, which may still be exiting.
pub async fn open_volume(member: &Member) -> Result<Arc<Volume>, StartError> {
    let mut has_warned = false;
    loop {
        let root = member.config.data_dir.clone();
        match blocking(move || Volume::open(&root)).await {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "waiting for the volume lock");
                }
                tokio::time::sleep(LOCK_RETRY).await;
            }
            opened => return Ok(Arc::new(opened?)),
        }
    }
}

/// Describes this member as the new owner of a restored or rewritten volume.
pub fn successor(config: &Config, log: Geometry) -> Successor {
    Successor {
        identity: config.member.clone(),
        name: config.name.clone(),
        log,
    }
}
