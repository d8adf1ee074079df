//! Keeps a replica at the end of one incarnation's shipped log.
//!
//! ```text
//! <dir>/current/base.json, snapshots/, scratch/   the replica
//! <dir>/next/                                     a backup that is being downloaded, and then replaces it
//! ```

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::StandbySpec;
use crate::download::download;
use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::log::replay::{RecoveryTarget, replay};
use crate::log::segment::Hash;
use crate::log::ship::read;
use crate::manifest::Manifest;
use crate::progress::ProgressReporter;
use crate::restore::reservations::begin_reading;
use state::model::Split;
use storage::background::blocking;
use storage::files::if_exists;
use storage::identity::Lineage;
use storage::replica::{ApplyError, Replica};
use storage::types::Entry;
use storage::version::feature_level_known;

const CURRENT: &str = "current";
const NEXT: &str = "next";
const BASE_FILE: &str = "base.json";

/// The backup that a replica started from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Base {
    pub lineage: Lineage,
    pub backup: BackupName,
}

pub struct Follower {
    pub base: Base,
    pub replica: Replica,
    /// Whether the last applied entry ends a segment, so that the next segment's name is known. The last entry of a
    /// snapshot usually does not.
    pub is_aligned: bool,
    /// The hash of that segment, if known.
    hash: Option<Hash>,
    /// The standby's own cluster id.
    successor: String,
}

impl Follower {
    /// Loads the standby's replica. Returns `None` if there is none, or if it is unusable: the bucket can replace it.
    pub async fn open(spec: &StandbySpec) -> Option<Follower> {
        let (dir, successor) = (spec.dir.join(CURRENT), spec.own.cluster_id.clone());
        let log_bytes_max = spec.log_budget_bytes / 2;
        let opened = blocking(move || {
            let Some(base) = if_exists(fs::read(dir.join(BASE_FILE)))? else {
                return io::Result::Ok(None);
            };
            let base: Base = serde_json::from_slice(&base)?;
            Ok(Some(Follower {
                replica: Replica::open(&dir, &base.lineage, log_bytes_max)?,
                base,
                is_aligned: false,
                hash: None,
                successor,
            }))
        });
        opened.await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot load the standby's state");
            None
        })
    }

    /// Downloads a backup beside the replica in `dir`, which stays usable until `replace`.
    pub async fn download(
        dir: &Path,
        archive: &Archive,
        backup: &Manifest,
        reporter: &ProgressReporter,
    ) -> Result<(), Error> {
        let (found, known) = (backup.feature_level, feature_level_known());
        if found > known {
            let object = archive.name_of(&archive.manifest(&backup.name));
            return Err(Error::newer(object, "feature level", found.0, known.0));
        }
        let dir = dir.join(NEXT);
        let file = Replica::snapshot_path(&dir, backup.log_id);
        if_exists(fs::remove_dir_all(&dir))?;
        fs::create_dir_all(file.parent().unwrap_or(&dir))?;
        let hold = begin_reading(&archive.bucket, &archive.lineage.cluster_id).await;
        let downloaded = download(archive, &backup.name, &file, reporter).await;
        if let Some(hold) = hold
            && let Err(error) = archive.bucket.delete(&hold).await
        {
            tracing::warn!(%error, "cannot release the retention hold; it expires within a day");
        }
        downloaded?;
        let base = Base {
            lineage: archive.lineage.clone(),
            backup: backup.name.clone(),
        };
        let base = serde_json::to_vec(&base).map_err(io::Error::from)?;
        Ok(fs::write(dir.join(BASE_FILE), base)?)
    }

    /// Replaces the standby's replica, which must be closed, with the downloaded backup. After a crash in here, the
    /// backup is downloaded again.
    pub async fn replace(spec: &StandbySpec) -> Result<Follower, Error> {
        let dir = &spec.dir;
        if_exists(fs::remove_dir_all(dir.join(CURRENT)))?;
        fs::rename(dir.join(NEXT), dir.join(CURRENT))?;
        let opened = Follower::open(spec).await;
        Ok(opened.ok_or_else(|| io::Error::other("cannot load the downloaded backup"))?)
    }

    /// The standby's own split, once the primary has sealed it. The follower applies nothing after that.
    pub fn sealed_split(&self) -> Option<&Split> {
        self.replica.state().ownership()?.split_to(&self.successor)
    }

    /// Reads the segments that follow by name, without a listing. A deleted segment looks like an unwritten one here.
    /// Calls `each` after every segment.
    pub async fn poll(&mut self, archive: &Archive, each: impl Fn(&Follower)) -> Result<(), Error> {
        while self.sealed_split().is_none() {
            let first_index = self.replica.last().index + 1;
            let segment = match read(archive, first_index).await {
                Err(Error::Missing { .. }) => return Ok(()),
                segment => segment?,
            };
            let hashes = self.hash.zip(segment.head.previous);
            let is_forked = hashes.is_some_and(|(own, previous)| own != previous);
            if segment.head.after != self.replica.last() || is_forked {
                // Two chains may have merged, which only a listing shows.
                return self.replay(archive, each).await.map(drop);
            }
            for entry in segment.entries {
                self.apply(archive, first_index, entry)?;
            }
            (self.is_aligned, self.hash) = (true, Some(segment.hash));
            each(self);
        }
        Ok(())
    }

    /// Lists the log and reads it to the end of its chain. Returns whether another chain follows after a gap. Calls
    /// `each` about once per segment.
    pub async fn replay(
        &mut self,
        archive: &Archive,
        each: impl Fn(&Follower),
    ) -> Result<bool, Error> {
        let (before, mut segment) = (self.replica.last(), 0);
        let apply = |first_index, entry| {
            self.apply(archive, first_index, entry)?;
            if std::mem::replace(&mut segment, first_index) != first_index {
                each(self);
            }
            Ok(())
        };
        let reached = replay(archive, before, RecoveryTarget::Latest, apply).await?;
        self.is_aligned |= reached.last != before;
        Ok(reached.starts_chain.is_some())
    }

    fn apply(&mut self, archive: &Archive, first_index: u64, entry: Entry) -> Result<(), Error> {
        if self.sealed_split().is_some() {
            return Ok(());
        }
        (self.is_aligned, self.hash) = (false, None);
        let index = entry.log_id.index;
        self.replica.apply(entry).map_err(|error| {
            let segment = archive.segment_name(first_index);
            match error {
                ApplyError::TooNew { level } => {
                    Error::newer(segment, "feature level", level.0, feature_level_known().0)
                }
                ApplyError::Invalid(error) => {
                    Error::damaged(segment, format!("entry {index} cannot be applied: {error}"))
                }
                ApplyError::Disk(error) => Error::Local(error),
            }
        })
    }
}
