//! Opens a volume's log and state: reads what is there, lets `start` decide, and loads the result.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::background::blocking;
use super::codec::log_id;
use super::files::is_damage;
use super::identity::{Identity, Lineage, StoreDir};
use super::log::PurgedHook;
use super::log::disk::Disk;
use super::log_store::LogStore;
use super::shared_state::{AppliedState, SharedState};
use super::snapshot::{self, ScannedSnapshot, SnapshotHandle, Snapshots, Verification};
use super::spill::Scratch;
use super::start::{
    Base, Decision, FoundOnDisk, LogRead, SnapshotFacts, StartError, StartOptions, begin, decide,
    facts_of, read_log,
};
use super::version::bounds;
use limits::{BufferPlan, SPILL_FREE_BYTES_MIN};

pub struct Loaded<D: Disk> {
    pub log: LogStore<D>,
    pub store: Arc<SharedState>,
    pub base: Base,
    pub torn_frames: u32,
}

/// Reads the log and the snapshots, decides what to start from, and loads the state.
pub async fn load<D: Disk>(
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
        }) => choose_despite_damage(home, identity, &read).await?,
        chosen => chosen?,
    };
    let fatal = options.hooks.fatal.clone();
    let started = begin(home, read, chosen.decision, options).await?;
    let clear = started.clear_installing;
    let (dir, scratch) = (home.snapshots_directory(), home.scratch_directory());
    let (lineage, stamped) = (identity.lineage(), home.clone());
    let watchdog = started.log.watchdog().clone();
    let store = blocking(move || {
        let snapshots = Snapshots::open(&dir, lineage, chosen.scanned)?;
        let mut scratch = Scratch::open(&scratch, SPILL_FREE_BYTES_MIN)?;
        (scratch.buffers, scratch.watchdog) = (buffers, watchdog);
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

/// If no checkpoint opens for lack of payload files, starts with their payloads damaged.
async fn choose_despite_damage<D: Disk>(
    home: &StoreDir,
    identity: &Identity,
    read: &LogRead<D>,
) -> Result<Chosen, StartError> {
    let chosen = choose(home, identity, read, Verification::Full).await?;
    let is_own = read.is_ok() && home.stamp().identity.difference(identity).is_none();
    if !is_own || !matches!(chosen.decision, Decision::Damaged(_)) {
        return Ok(chosen);
    }
    let (dir, lineage) = (home.snapshots_directory(), identity.lineage());
    let extended = blocking(move || snapshot::extend_payload_files(&dir, &lineage)).await?;
    if extended.is_empty() {
        return Ok(chosen);
    }
    let chosen = choose(home, identity, read, Verification::Full).await?;
    if let Some(base) = chosen.applied.payloads.cold.base() {
        extended.into_iter().for_each(|seq| base.damage.report(seq));
    }
    Ok(chosen)
}

/// Decides what to start from and loads it, without writing to the volume.
async fn choose<D: Disk>(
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

pub fn classify_read_error(context: &str, error: io::Error) -> StartError {
    match is_damage(&error) {
        true => StartError::Damaged(format!("{context}: {error}")),
        false => error.into(),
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
