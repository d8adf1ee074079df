//! Opens the member's disk before Raft starts: locks the volume, reads the stamp (or formats on the operator's
//! request), runs the startup checks and loads the state.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;

use limits::{BufferPlan, SPILL_FREE_BYTES_MIN};
use member::config::Config;
use member::{Member, Phase};
use service::metrics::Metrics;
use storage::background::blocking;
use storage::codec::log_id;
use storage::compaction::compact_if_full;
use storage::files::is_damage;
use storage::identity::{Content, Identity, Lineage, StoreDir, Volume};
use storage::log::disk::SystemDisk;
use storage::log::{self, Geometry, LogHooks, PurgedHook, end_process};
use storage::log_store::{LogOptions, LogStore};
use storage::rewrite::Successor;
use storage::shared_state::{AppliedState, SharedState};
use storage::snapshot::{self, ScannedSnapshot, SnapshotHandle, Snapshots, Verification};
use storage::spill::Scratch;
use storage::start::{
    Base, Decision, FoundOnDisk, LogRead, SnapshotFacts, StartError, StartOptions, begin, decide,
    facts_of, read_log,
};
use storage::version::{bounds, feature_level_known};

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
pub async fn open(member: &Arc<Member>, metrics: &Arc<Metrics>) -> anyhow::Result<Opened> {
    match open_disk(member, metrics).await {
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

async fn open_disk(member: &Arc<Member>, metrics: &Arc<Metrics>) -> Result<Disk, StartError> {
    let config = &member.config;
    let identity = &config.member;
    let volume = open_volume(member).await?;
    let home = match stamped(&volume).await? {
        Some(home) => home,
        None => {
            if !config.standalone {
                member.enter(Phase::Blank);
                member.format_requested().await;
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
    compact_if_full(&mut loaded.log, &loaded.store).await?;
    tracing::info!(base = ?loaded.base, "disk accepted");
    Ok(Disk {
        home,
        log: loaded.log,
        store: loaded.store,
        _volume: volume,
    })
}

pub struct Loaded<D: log::disk::Disk> {
    pub log: LogStore<D>,
    pub store: Arc<SharedState>,
    pub base: Base,
    pub torn_frames: u32,
}

/// Reads the log and the snapshots, decides what to start from, and loads the state.
pub async fn load<D: log::disk::Disk>(
    home: &StoreDir,
    identity: &Identity,
    options: StartOptions<D>,
    buffers: BufferPlan,
) -> Result<Loaded<D>, StartError> {
    let read = read_log(home, options.disk.clone()).await?;
    let chosen = match choose(home, identity, &read, Verification::HeaderOnly).await {
        // The quick check reads only both ends of a snapshot, and misses corruption in between.
        Err(StartError::Damaged(_))
        | Ok(Chosen {
            decision: Decision::Damaged(_),
            ..
        }) => choose(home, identity, &read, Verification::Full).await?,
        chosen => chosen?,
    };
    let fatal = options.hooks.fatal.clone();
    let started = begin(home, read, chosen.decision, options).await?;
    let clear = started.clear_installing;
    let (dir, scratch) = (home.snapshots_directory(), home.scratch_directory());
    let (lineage, stamped) = (identity.lineage(), home.clone());
    let store = blocking(move || {
        let snapshots = Snapshots::open(&dir, lineage, chosen.scanned)?;
        let mut scratch = Scratch::open(&scratch, SPILL_FREE_BYTES_MIN)?;
        scratch.buffers = buffers;
        let store = SharedState::with(snapshots, scratch, chosen.applied, bounds(), fatal)?;
        if clear {
            store.snapshots().clear_installing()?;
        }
        store.stamp_feature_level_in(stamped);
        Ok::<_, StartError>(store)
    });
    Ok(Loaded {
        log: started.log,
        store: store.await?,
        base: started.base,
        torn_frames: started.torn_frames,
    })
}

/// The startup decision and the state loaded for it.
struct Chosen {
    decision: Decision,
    applied: AppliedState,
    scanned: Vec<ScannedSnapshot>,
}

/// Decides what to start from and loads it, without writing to the volume.
async fn choose<D: log::disk::Disk>(
    home: &StoreDir,
    identity: &Identity,
    read: &LogRead<D>,
    verification: Verification,
) -> Result<Chosen, StartError> {
    let (mut scanned, found) = scan(home, identity.lineage(), verification).await?;
    let decision = decide(&home.stamp(), identity, facts_of(read), found);
    let snapshot = decision.base().and_then(|base| base_of(&scanned, base));
    blocking(move || {
        let applied = match snapshot {
            None => AppliedState::new(bounds()),
            Some(snapshot) => {
                let classify = |error| classify_read_error("reading the snapshot", error);
                let loaded = snapshot::load(&snapshot, bounds()).map_err(classify)?;
                let is_loaded =
                    |one: &&mut ScannedSnapshot| one.file.position == snapshot.position();
                if let Some(one) = scanned.iter_mut().find(is_loaded) {
                    one.good = Some(loaded.snapshot.clone());
                }
                AppliedState::of(loaded).map_err(classify)?
            }
        };
        Ok(Chosen {
            decision,
            applied,
            scanned,
        })
    })
    .await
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

pub fn classify_read_error(context: &str, error: io::Error) -> StartError {
    match is_damage(&error) {
        true => StartError::Damaged(format!("{context}: {error}")),
        false => error.into(),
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

pub fn base_of(scanned: &[ScannedSnapshot], base: Base) -> Option<SnapshotHandle> {
    match base {
        Base::Empty | Base::LogFromStart => None,
        Base::Snapshot(index) => scanned.get(index)?.good.clone(),
    }
}

/// Checks which of the two newest snapshots are intact.
pub async fn scan(
    home: &StoreDir,
    lineage: Lineage,
    verification: Verification,
) -> Result<(Vec<ScannedSnapshot>, FoundOnDisk), StartError> {
    let dir = home.snapshots_directory();
    blocking(move || {
        let scanned = snapshot::scan(&dir, &lineage, verification)?;
        let installing = snapshot::installing(&dir)
            .map_err(|error| classify_read_error("the installing marker", error))?;
        let facts = |one: &ScannedSnapshot| SnapshotFacts {
            log_id: log_id(one.file.position.term, one.file.position.index),
            good: one.good.is_some(),
        };
        let found = FoundOnDisk {
            snapshots: scanned.iter().map(facts).collect(),
            installing: installing.map(|at| log_id(at.term, at.index)),
        };
        Ok((scanned, found))
    })
    .await
}

/// A snapshot install is complete once the older log is purged, so this hook then removes the install marker.
pub fn purge_hook(dir: PathBuf) -> PurgedHook {
    Arc::new(move |to| {
        if snapshot::installing(&dir)?.is_some_and(|at| at.index <= to.index) {
            snapshot::clear_installing_in(&dir)?;
        }
        Ok(())
    })
}
