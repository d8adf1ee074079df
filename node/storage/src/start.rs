//! Decides how a member starts from the data on its volume. This runs before Raft, because openraft's own startup would
//! hide a lost log. The decision is a pure function; the first matching row applies:
//!
//! | Found | Decision |
//! |---|---|
//! | this build does not support the stamp's feature level | the build is too old; nothing else is checked |
//! | the stamp is unreadable, or differs from the member's arguments | damaged |
//! | the stamp marks the member as removed | never start |
//! | the stamp records that the leader found acknowledged entries missing | damaged |
//! | the log is damaged | damaged |
//! | stamped `initialized`, no valid frame | damaged |
//! | not `initialized`, no frame, no snapshot | start empty |
//! | an `installing` marker whose snapshot is valid | finish the install: drop the older log |
//! | a snapshot beyond the log's end, without an `installing` marker | damaged: the log was lost |
//! | newest snapshot valid, at or after the purge point | that snapshot, then the log |
//! | newest snapshot damaged or missing, the older one at or after the purge point | the older one, then the log |
//! | no valid snapshot, the log starts at 0 | the log from 0 |
//! | no valid snapshot, the log was purged | damaged |
//!
//! A torn last frame is truncated first. Only the header and the last hash of each snapshot are read for the decision;
//! loading then verifies the chosen one. If it is damaged, all snapshots are verified and the decision is repeated.

use std::io;

use openraft::storage::RaftLogStorage;

use super::background::blocking;
use super::identity::{Identity, Stamp, StoreDir};
use super::log::disk::Disk;
use super::log::index::LogRange;
use super::log::recovery::{Recovered, recover};
use super::log::{LogError, LogHooks};
use super::log_store::{LogOptions, LogStore};
use super::types::LogId;
use crate::version::feature_level_known;
use state::model::Level;

/// A snapshot file as it was found. The log id of a damaged file comes from its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotFacts {
    pub log_id: LogId,
    pub good: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FoundOnDisk {
    /// The newest two, newest first.
    pub snapshots: Vec<SnapshotFacts>,
    /// The snapshot named by the `installing` marker.
    pub installing: Option<LogId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogFacts {
    pub frames: u64,
    pub range: LogRange,
}

/// The state to which the log is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Base {
    /// No entry was ever written. The member waits for `initialize` or for a leader.
    Empty,
    /// The log holds all entries from the first one on.
    LogFromStart,
    /// An index into `FoundOnDisk::snapshots`.
    Snapshot(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Install {
    None,
    /// Remove the marker, because its install is finished or never began.
    ClearMarker,
    /// Purge the log up to this id, then remove the marker.
    Finish(LogId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Damaged(String),
    Removed,
    Start { base: Base, install: Install },
}

impl Decision {
    pub fn base(&self) -> Option<Base> {
        match self {
            Decision::Start { base, .. } => Some(*base),
            Decision::Damaged(_) | Decision::Removed => None,
        }
    }
}

pub fn decide(
    stamp: &Stamp,
    expected: &Identity,
    log: Result<LogFacts, Damage>,
    found: FoundOnDisk,
) -> Decision {
    if let Some(difference) = stamp.identity.difference(expected) {
        return Decision::Damaged(difference);
    }
    if stamp.is_removed {
        return Decision::Removed;
    }
    if stamp.has_lost_log {
        let reason = "the log went back: it lacks entries that this member had acknowledged";
        return Decision::Damaged(reason.into());
    }
    let LogFacts { frames, range } = match log {
        Ok(log) => log,
        Err(Damage(reason)) => return Decision::Damaged(reason),
    };
    let snapshots = &found.snapshots;
    if frames == 0 && stamp.is_initialized {
        return Decision::Damaged("the log is empty, but it held frames before".into());
    }
    if frames == 0 && !snapshots.is_empty() {
        return Decision::Damaged("there is a snapshot but no log".into());
    }
    if let (Some(id), Some(newest)) = (found.installing, snapshots.first())
        && newest.good
        && newest.log_id == id
        && range.purged < Some(id)
    {
        let (base, install) = (Base::Snapshot(0), Install::Finish(id));
        return Decision::Start { base, install };
    }
    let install = match found.installing {
        Some(_) => Install::ClearMarker,
        None => Install::None,
    };
    for snapshot in snapshots {
        // A damaged snapshot may lie beyond the log's end if its install was unfinished.
        let was_installing = found.installing == Some(snapshot.log_id) && !snapshot.good;
        if Some(snapshot.log_id) > range.last && !was_installing {
            let (id, last) = (snapshot.log_id, range.last);
            let reason = format!("the snapshot at {id} is beyond the end of the log, {last:?}");
            return Decision::Damaged(reason);
        }
    }
    let is_usable = |one: &SnapshotFacts| one.good && Some(one.log_id) >= range.purged;
    let base = match (snapshots.iter().position(is_usable), range.purged) {
        _ if frames == 0 => Base::Empty,
        (Some(slot), _) => Base::Snapshot(slot),
        (None, None) if range.first == 0 => Base::LogFromStart,
        (None, None) => {
            let first = range.first;
            let reason = format!("the log starts at {first} and there is no valid snapshot");
            return Decision::Damaged(reason);
        }
        (None, Some(purged)) => {
            let reason = "and no valid snapshot covers it";
            return Decision::Damaged(format!("the log was purged up to {purged} {reason}"));
        }
    };
    Decision::Start { base, install }
}

/// A member's storage, ready for Raft.
pub struct Started<D: Disk> {
    pub log: LogStore<D>,
    pub base: Base,
    /// The `installing` marker must be removed, because its install is complete or never began.
    pub clear_installing: bool,
    pub torn_frames: u32,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{0}")]
    Damaged(String),
    #[error("this member was removed from its cluster")]
    Removed,
    /// The data is intact, and a build that supports this level can start from it.
    #[error(
        "the store is at feature level {level}, but this build supports up to {}",
        feature_level_known()
    )]
    TooOld { level: Level },
    /// Says nothing about the stored data, and may be transient.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<LogError> for StartError {
    fn from(error: LogError) -> StartError {
        match error {
            LogError::Damage(_) => StartError::Damaged(error.to_string()),
            LogError::Io(error) => StartError::Io(error),
        }
    }
}

pub struct StartOptions<D> {
    pub log: LogOptions,
    pub disk: D,
    /// `begin` sets the hook for the first frame.
    pub hooks: LogHooks,
}

#[derive(Debug, Clone)]
pub struct Damage(pub String);

impl From<Damage> for StartError {
    fn from(Damage(reason): Damage) -> StartError {
        StartError::Damaged(reason)
    }
}

pub type LogRead<D> = Result<Recovered<D>, Damage>;

/// Reads the log. Damage is reported in the inner result.
pub async fn read_log<D: Disk>(store_dir: &StoreDir, disk: D) -> Result<LogRead<D>, StartError> {
    let stamp = store_dir.stamp();
    let (directory, geometry, salt) = (store_dir.log_directory(), stamp.log, stamp.identity.salt());
    match blocking(move || recover(&directory, geometry, salt, disk)).await {
        Err(LogError::Damage(reason)) => Ok(Err(Damage(reason))),
        recovered => Ok(Ok(recovered?)),
    }
}

pub fn facts_of<D: Disk>(read: &LogRead<D>) -> Result<LogFacts, Damage> {
    let recovered = read.as_ref().map_err(Damage::clone)?;
    Ok(LogFacts {
        frames: recovered.frames,
        range: recovered.range,
    })
}

/// Carries out the decision.
pub async fn begin<D: Disk>(
    store_dir: &StoreDir,
    read: LogRead<D>,
    decision: Decision,
    options: StartOptions<D>,
) -> Result<Started<D>, StartError> {
    let StartOptions { log, mut hooks, .. } = options;
    match (&decision, &read) {
        (Decision::Start { .. }, Ok(recovered)) if recovered.frames > 0 => {
            store_dir.mark_initialized()?
        }
        _ => {
            let store_dir = store_dir.clone();
            hooks.first_frame = Some(Box::new(move || store_dir.mark_initialized()));
        }
    }
    begin_log(read, decision, log, hooks).await
}

/// Carries out the decision for the log, and changes nothing else on the volume.
pub async fn begin_log<D: Disk>(
    read: LogRead<D>,
    decision: Decision,
    options: LogOptions,
    hooks: LogHooks,
) -> Result<Started<D>, StartError> {
    let (base, install) = match decision {
        Decision::Damaged(reason) => return Err(StartError::Damaged(reason)),
        Decision::Removed => return Err(StartError::Removed),
        Decision::Start { base, install } => (base, install),
    };
    let recovered = read?;
    let (torn_frames, range) = (recovered.torn_frames, recovered.range);
    let mut log = LogStore::start(recovered, options, hooks)?;
    if let Install::Finish(id) = install {
        if range.last < Some(id) {
            // The remaining entries are replaced by the snapshot and may not belong to its history.
            log.truncate_after(range.purged).await?;
        }
        log.purge(id).await?;
    }
    Ok(Started {
        log,
        base,
        clear_installing: install != Install::None,
        torn_frames,
    })
}

#[cfg(test)]
mod tests;
