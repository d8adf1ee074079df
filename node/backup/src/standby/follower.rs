//! Keeps a replica at the end of one incarnation's shipped log.
//!
//! ```text
//! <dir>/current/base.json, snapshots/, scratch/   the replica
//! <dir>/next/                                     a backup that is being downloaded, and then replaces it
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::StandbySpec;
use crate::bucket::Bucket;
use crate::download::download;
use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::log::replay::replay_to_end;
use crate::log::segment::Hash;
use crate::log::ship::{first_indexes, read};
use crate::manifest::Manifest;
use crate::progress::ProgressReporter;
use crate::restore::reservations::begin_reading;
use limits::{
    BACKUP_SEGMENTS_BESIDE_MAX, BACKUP_SEGMENTS_KNOWN_MAX, CLEANUP_INTERVAL_MS, ERASURE_INTERVAL_MS,
};
use state::model::Split;
use storage::background::blocking;
use storage::files::if_exists;
use storage::identity::Lineage;
use storage::replica::{ApplyError, Replica};
use storage::types::Entry;
use storage::version::feature_level_known;
use storage::watchdog::timed_write;

const CURRENT: &str = "current";
const NEXT: &str = "next";
const BASE_FILE: &str = "base.json";

/// The backup that a replica started from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Base {
    pub lineage: Lineage,
    pub backup: BackupName,
    /// The store's directory in the bucket. Earlier versions did not record it.
    #[serde(default)]
    url: Option<String>,
}

impl Base {
    /// The cluster id is not enough, because stores of earlier versions of `taskstore dev` share one.
    pub fn is_from(&self, bucket: &Bucket, cluster_id: &str) -> bool {
        let url = bucket.name_of(&cluster_id.into());
        self.lineage.cluster_id == cluster_id && self.url.as_ref().is_none_or(|own| *own == url)
    }
}

pub struct Follower {
    pub base: Base,
    pub replica: Replica,
    /// Whether the last applied entry ends a segment, so that the next segment's name is known. The last entry of a
    /// snapshot usually does not.
    pub is_aligned: bool,
    /// The hash of that segment, if known.
    hash: Option<Hash>,
    /// The first indexes of the newest segments, none of which has more to apply. Empty if they are unknown.
    recent: BTreeSet<u64>,
    /// The standby's own cluster id.
    successor: String,
    erase_at: Instant,
    reporter: ProgressReporter,
}

impl Follower {
    /// Loads the standby's replica. Returns `None` if there is none, or if it is unusable: the bucket can replace it.
    pub async fn open(spec: &StandbySpec, reporter: &ProgressReporter) -> Option<Follower> {
        let reporter = reporter.clone();
        let (dir, successor) = (spec.dir.join(CURRENT), spec.own.cluster_id.clone());
        let log_bytes_max = spec.log_budget_bytes / 2;
        let erase_at = Instant::now() + Duration::from_millis(CLEANUP_INTERVAL_MS);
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
                recent: BTreeSet::new(),
                successor,
                erase_at,
                reporter,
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
        if_exists(timed_write(&dir, || fs::remove_dir_all(&dir)))?;
        timed_write(&dir, || fs::create_dir_all(file.parent().unwrap_or(&dir)))?;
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
            url: Some(archive.name_of(&archive.lineage.cluster_id.as_str().into())),
        };
        let base = serde_json::to_vec(&base).map_err(io::Error::from)?;
        Ok(timed_write(&dir, || fs::write(dir.join(BASE_FILE), base))?)
    }

    /// Replaces the standby's replica, which must be closed, with the downloaded backup. After a crash in here, the
    /// backup is downloaded again.
    pub async fn replace(
        spec: &StandbySpec,
        reporter: &ProgressReporter,
    ) -> Result<Follower, Error> {
        Follower::discard(spec)?;
        let dir = &spec.dir;
        timed_write(dir, || fs::rename(dir.join(NEXT), dir.join(CURRENT)))?;
        let opened = Follower::open(spec, reporter).await;
        Ok(opened.ok_or_else(|| io::Error::other("cannot load the downloaded backup"))?)
    }

    /// Deletes the standby's replica, which must be closed.
    pub fn discard(spec: &StandbySpec) -> io::Result<()> {
        let dir = spec.dir.join(CURRENT);
        if_exists(timed_write(&dir, || fs::remove_dir_all(&dir))).map(drop)
    }

    /// The standby's own split, once the primary has sealed it. The follower applies nothing after that.
    pub fn sealed_split(&self) -> Option<&Split> {
        self.replica.state().ownership()?.split_to(&self.successor)
    }

    /// Reads the segments that follow by name, without a listing. A deleted segment looks like an unwritten one here.
    /// Calls `each` after every segment.
    pub async fn poll(&mut self, archive: &Archive, each: impl Fn(&Follower)) -> Result<(), Error> {
        self.erase_if_due()?;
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
            if !self.recent.is_empty() {
                self.recent.insert(first_index);
            }
            each(self);
        }
        Ok(())
    }

    /// Reads the log to the end of its chain. Returns whether another chain follows after a gap. It lists only the newest
    /// segments, unless one of them does not continue the chain.
    pub async fn catch_up(
        &mut self,
        archive: &Archive,
        each: impl Fn(&Follower),
    ) -> Result<bool, Error> {
        // A parallel chain that continues this one has a segment among these.
        let from = self
            .recent
            .iter()
            .rev()
            .take(1 + BACKUP_SEGMENTS_BESIDE_MAX)
            .min();
        if let Some(&from) = from {
            self.recent = self.recent.split_off(&from);
            let listed = first_indexes(archive, from, BACKUP_SEGMENTS_KNOWN_MAX).await?;
            self.poll(archive, &each).await?;
            if !self.recent.is_empty() && listed.iter().all(|it| self.recent.contains(it)) {
                return Ok(false);
            }
        }
        self.replay(archive, each).await
    }

    /// Like `catch_up`, but lists as far back as any segment with the next entry can start. Calls `each` about once per
    /// segment.
    async fn replay(&mut self, archive: &Archive, each: impl Fn(&Follower)) -> Result<bool, Error> {
        self.erase_if_due()?;
        self.recent.clear();
        let (before, mut segment) = (self.replica.last(), 0);
        let apply = |first_index, entry| {
            self.apply(archive, first_index, entry)?;
            if std::mem::replace(&mut segment, first_index) != first_index {
                each(self);
            }
            Ok(())
        };
        let (reached, newest) = replay_to_end(archive, before, apply).await?;
        if reached.starts_chain.is_none() {
            self.recent = newest;
        }
        self.is_aligned |= reached.last != before;
        Ok(reached.starts_chain.is_some())
    }

    fn erase_if_due(&mut self) -> Result<(), Error> {
        if Instant::now() >= self.erase_at
            && self.replica.erase(host::unix_ms()).map_err(Error::Local)?
        {
            self.erase_at = Instant::now() + Duration::from_millis(ERASURE_INTERVAL_MS);
        }
        Ok(())
    }

    fn apply(&mut self, archive: &Archive, first_index: u64, entry: Entry) -> Result<(), Error> {
        if self.sealed_split().is_some() {
            return Ok(());
        }
        (self.is_aligned, self.hash) = (false, None);
        let index = entry.log_id.index;
        self.reporter.applying(&self.base.lineage, index);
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use object_store::memory::InMemory;

    use super::*;
    use crate::error::Access;
    use crate::log::ship::{End, Step, step};
    use crate::tests::entries::{Log, log};
    use crate::tests::rig::{Fault, FaultyStore, backed_up, bucket_over, cut, lineage, ours};
    use storage::codec::log_id;

    #[tokio::test]
    async fn the_requests_of_a_round_do_not_depend_on_the_length_of_the_log() {
        let reads = Arc::new(AtomicUsize::new(0));
        let counted = reads.clone();
        let store = FaultyStore::new(Arc::new(InMemory::new()), move |access, _| {
            counted.fetch_add((access == Access::Read).into(), Relaxed);
            Fault::Fine
        });
        let (archive, dir) = (
            ours(&bucket_over(store.clone())),
            tempfile::tempdir().unwrap(),
        );
        let backup = backed_up(&archive.bucket, &cut("a", 0), "base").await;
        let spec = StandbySpec {
            primary: lineage().cluster_id,
            own: lineage(),
            namespaces: Default::default(),
            dir: dir.path().into(),
            log_budget_bytes: 1 << 30,
        };
        let reporter = ProgressReporter::default();
        Follower::download(&spec.dir, &archive, &backup, &reporter)
            .await
            .unwrap();
        let mut follower = Follower::replace(&spec, &ProgressReporter::default())
            .await
            .unwrap();

        // A log starts with one of Raft's own entries, which changes no state.
        let blank = |index| Entry {
            log_id: log_id(backup.log_id.term, index),
            ..log(3).entries.remove(0)
        };
        let log = Log {
            entries: (1..=400).map(blank).collect(),
            segment_entries: 1,
            ..log(400)
        };
        let mut end = End::of_backup(backup.log_id, 0);
        let mut round_at = async |index| {
            log.committed.store(index, Relaxed);
            while let Step::Shipped(next) = step(&archive, &end, &log).await.unwrap() {
                end = next;
            }
            reads.store(0, Relaxed);
            store.listed.store(0, Relaxed);
            assert!(!follower.catch_up(&archive, |_| {}).await.unwrap());
            assert_eq!(follower.replica.last().index, index);
            (reads.load(Relaxed), store.listed.load(Relaxed))
        };
        round_at(30).await;
        let young = round_at(31).await;
        round_at(399).await;
        assert_eq!(round_at(400).await, young);
        assert!(young.0 <= 4 && young.1 <= 10, "{young:?}");
    }
}
