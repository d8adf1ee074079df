//! Writes checkpoints, which replace local snapshots from feature level 7 on.
//!
//! ```text
//! new and compacted payloads ─▶ payload files, fsynced, read back ─▶ fsync directory ─▶ rows and the list of files
//! ```
//!
//! The files that the previous checkpoint has already written are only named again. A payload file is removed once
//! neither of the two kept checkpoints names it.

use std::collections::BTreeSet;
use std::io;
use std::iter;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use super::compaction::{FileUse, files_to_keep};
use super::format::FileEntry;
use super::payload_files::{self, PayloadFile};
use super::read::PayloadOffsets;
use super::write::encode_checkpoint;
use super::{Content, Frozen, PayloadSource, SnapshotHandle, Snapshots};
use crate::files::{corrupt, free_bytes, link, remove_if_exists, sync_directory};
use crate::step::Step;
use limits::{ERASE_AFTER_MS, PAYLOAD_FILE_BYTES};
use state::model::PayloadFacts;

/// A checkpoint that is taken to free disk space or to erase deleted payloads.
#[derive(Debug, Clone, Copy)]
pub struct Cleanup {
    pub now_ms: u64,
    pub is_short_of_space: bool,
}

impl Cleanup {
    /// Whether a file that was due for erasure is gone. A cleanup copies a limited amount, so others may remain.
    pub fn has_erased(self, before: &SnapshotHandle, after: &SnapshotHandle) -> bool {
        let kept = after.file_numbers();
        let mut files = before.payload_files().iter();
        files.any(|file| self.erases(file) && !kept.contains(&file.entry.number))
    }

    fn erases(self, file: &PayloadFile) -> bool {
        file.entry.created_ms + ERASE_AFTER_MS <= self.now_ms
    }
}

impl SnapshotHandle {
    /// The paths of this file and of its payload files.
    pub fn paths(&self) -> BTreeSet<PathBuf> {
        let payloads = self
            .payload_files()
            .iter()
            .map(|file| file.path(&self.path));
        payloads.chain([self.path.to_path_buf()]).collect()
    }

    fn file_numbers(&self) -> BTreeSet<u64> {
        self.payload_files()
            .iter()
            .map(|file| file.entry.number)
            .collect()
    }
}

impl Snapshots {
    /// Returns for each payload file of `base` whether a checkpoint of this state keeps it.
    pub(crate) fn plan(
        &self,
        frozen: &Frozen,
        base: &SnapshotHandle,
        cleanup: Option<Cleanup>,
    ) -> io::Result<Vec<bool>> {
        let mut files = Vec::from_iter(base.payload_files().iter().map(|file| FileUse {
            bytes: file.entry.bytes,
            live_bytes: 0,
            is_overdue: cleanup.is_some_and(|cleanup| cleanup.erases(file)),
        }));
        let mut new_bytes = 0;
        for payload in frozen.tables.payloads() {
            let sum = base
                .file_of(payload.seq)
                .map_or(&mut new_bytes, |slot| &mut files[slot].live_bytes);
            *sum += payload.bytes as u64;
        }
        let mut keeps = files_to_keep(&files, new_bytes, free_bytes(&self.dir)?);
        // A damaged payload cannot be copied.
        let findings = base.damage.lock();
        let damaged = findings
            .seqs()
            .filter(|seq| frozen.tables.payload(*seq).is_some());
        damaged
            .filter_map(|seq| base.file_of(seq))
            .for_each(|slot| keeps[slot] = true);
        Ok(keeps)
    }

    pub(super) fn write_checkpoint(
        &self,
        frozen: &Frozen,
        source: &mut dyn PayloadSource,
        cleanup: Option<Cleanup>,
    ) -> io::Result<SnapshotHandle> {
        let first_number = payload_files::numbers_in(&self.dir)?
            .last()
            .map_or(1, |last| last + 1);
        let mut layout = Layout {
            snapshots: self,
            next_number: first_number,
            files: Vec::new(),
            offsets: PayloadOffsets::default(),
        };
        let stored = layout.store(frozen, source, cleanup);
        let Layout {
            next_number,
            files,
            offsets,
            ..
        } = layout;
        let written = stored.and_then(|()| {
            sync_directory(Step::PayloadNamesSync, &self.dir)?;
            self.write_temporary(|file| {
                encode_checkpoint(frozen, source, &self.identity, (&files, &offsets), file)?;
                Ok(offsets)
            })
        });
        if written.is_err() {
            payload_files::remove(&self.dir, first_number..next_number)?;
        }
        let damage = source.base().map(|base| base.damage).unwrap_or_default();
        Ok(SnapshotHandle { damage, ..written? })
    }

    /// No checkpoint may be in progress, and the directory must have none but the kept ones.
    pub(super) fn remove_unnamed_files(&self) -> io::Result<()> {
        let named = self
            .kept()
            .iter()
            .flat_map(SnapshotHandle::file_numbers)
            .collect();
        payload_files::remove(&self.dir, &payload_files::numbers_in(&self.dir)? - &named)
    }

    /// Gives up the older checkpoint if it alone holds files that must go. An idle store would never replace it.
    pub(crate) fn release_older(&self, cleanup: Cleanup) -> io::Result<()> {
        let Ok([newest, older]) = <[_; 2]>::try_from(self.kept().clone()) else {
            return Ok(());
        };
        let own = &older.file_numbers() - &newest.file_numbers();
        let is_own = |file: &PayloadFile| match older.content {
            Content::Snapshot(_) => true,
            Content::Checkpoint { .. } => own.contains(&file.entry.number),
        };
        let must_go = |file: &PayloadFile| {
            is_own(file) && (cleanup.is_short_of_space || cleanup.erases(file))
        };
        if older.payload_files().iter().any(must_go) {
            self.kept().truncate(1);
            remove_if_exists(Step::FallbackRemove, &older.path)?;
            payload_files::remove(&self.dir, own)?;
        }
        Ok(())
    }
}

/// Where the payloads of a checkpoint are.
struct Layout<'a> {
    snapshots: &'a Snapshots,
    next_number: u64,
    files: Vec<FileEntry>,
    offsets: PayloadOffsets,
}

impl Layout<'_> {
    fn store(
        &mut self,
        frozen: &Frozen,
        source: &mut dyn PayloadSource,
        cleanup: Option<Cleanup>,
    ) -> io::Result<()> {
        let (base, mut kept) = (source.base(), Vec::new());
        if let Some(base) = &base {
            let keeps = self.snapshots.plan(frozen, base, cleanup)?;
            for (file, keeps) in base.payload_files().iter().zip(keeps) {
                kept.push(keeps.then(|| self.share(base, file)).flatten());
            }
        }
        let kept_in = |payload: &PayloadFacts| kept[base.as_ref()?.file_of(payload.seq)?];
        let mut payloads = frozen.tables.payloads().peekable();
        while let Some(&first) = payloads.peek() {
            match kept_in(&first) {
                _ if first.bytes == 0 => self.offsets.add(first.seq, 0),
                Some(file) => {
                    let offset = base
                        .as_ref()
                        .and_then(|base| base.payload_offsets.get(first.seq));
                    let missing =
                        || corrupt(format!("the payload of task {} is missing", first.seq));
                    self.offsets.add(first.seq, offset.ok_or_else(missing)?);
                    if self.files.last() != Some(&file) {
                        self.files.push(file);
                    }
                }
                None => {
                    let run = iter::from_fn(|| payloads.next_if(|it| kept_in(it).is_none()));
                    self.write_file(frozen, run, source)?;
                    continue;
                }
            }
            payloads.next();
        }
        Ok(())
    }

    /// Writes payloads to a new file until it is full.
    fn write_file(
        &mut self,
        frozen: &Frozen,
        mut payloads: impl Iterator<Item = PayloadFacts>,
        source: &mut dyn PayloadSource,
    ) -> io::Result<()> {
        let (number, path) = self.new_name();
        let mut file = FileEntry {
            number,
            last_seq: 0,
            bytes: 0,
            created_ms: frozen.tables.meta.wall_time_ms.0,
        };
        let next = || {
            let payload = (file.bytes < PAYLOAD_FILE_BYTES).then(|| payloads.next())??;
            self.offsets.add(payload.seq, file.bytes);
            (file.last_seq, file.bytes) = (payload.seq, file.bytes + payload.bytes as u64);
            Some(
                source
                    .check_wanted()
                    .and_then(|()| source.payload(&payload)),
            )
        };
        payload_files::write(&path, iter::from_fn(next))?;
        self.files.push(file);
        Ok(())
    }

    /// A snapshot, or a file of another directory, gets a hard link. Without one, its payloads are copied.
    fn share(&mut self, base: &SnapshotHandle, file: &PayloadFile) -> Option<FileEntry> {
        if let Content::Checkpoint { .. } = base.content
            && base.path.parent() == Some(&self.snapshots.dir)
        {
            return Some(file.entry);
        }
        // A restore unlinks its snapshot, and a failed cleanup may have put a checkpoint in its place.
        let from = file.path(&base.path);
        if from.metadata().ok()?.ino() != file.file.metadata().ok()?.ino() {
            return None;
        }
        let (number, path) = self.new_name();
        let linked = link(Step::PayloadsLink, &from, &path);
        linked.ok().map(|()| FileEntry {
            number,
            ..file.entry
        })
    }

    fn new_name(&mut self) -> (u64, PathBuf) {
        let number = self.next_number;
        self.next_number += 1;
        (number, self.snapshots.dir.join(payload_files::name(number)))
    }
}
