//! Tracks damaged payloads, and repairs them in place.
//!
//! A start reads only the rows of a checkpoint, so a damaged payload is found when a claim, a backup, a compaction or
//! the scrub reads it. Its row has its hash, so a copy from anywhere can be verified. Nothing here is persisted: after
//! a restart, the damage is found again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use host::os::{Advice, advise};

use super::format::{Kind, Record};
use super::read::{Blocks, FileAt, peek, verify};
use super::{NewFile, SnapshotHandle, list, payload_files};
use crate::files::{WritableFile, corrupt, if_exists, is_damage, sync_directory};
use crate::identity::Lineage;
use crate::step::Step;
use state::format::Row;
use state::model::{Feature, PayloadFacts};

/// Shared by a snapshot and the checkpoints that follow it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Damage(Arc<Mutex<Findings>>);

#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Tasks whose payload files must be verified, because damage seldom hits just one payload.
    pub suspects: BTreeSet<u64>,
    pub damaged: BTreeMap<u64, LocalCopy>,
    /// The newest checkpoint may be impossible to export, even after the repairs.
    pub needs_checkpoint: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalCopy {
    /// The older checkpoint and the log have not been searched yet.
    Unknown,
    Missing,
}

impl Damage {
    pub fn lock(&self) -> MutexGuard<'_, Findings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn report(&self, seq: u64) {
        let mut findings = self.lock();
        if !findings.damaged.contains_key(&seq) {
            findings.suspects.insert(seq);
        }
        findings.needs_checkpoint = true;
    }
}

impl Findings {
    pub fn seqs(&self) -> impl Iterator<Item = u64> {
        self.suspects.iter().chain(self.damaged.keys()).copied()
    }

    pub fn contains(&self, seq: u64) -> bool {
        self.suspects.contains(&seq) || self.damaged.contains_key(&seq)
    }
}

impl SnapshotHandle {
    /// Notes the result of reading a payload. Below feature level 7, every snapshot needs every payload, so a member
    /// cannot continue with a damaged one.
    pub(crate) fn note_read<T>(&self, seq: u64, read: io::Result<T>) -> io::Result<T> {
        if read.as_ref().is_err_and(is_damage)
            && self.header.meta.feature_level.has(Feature::Checkpoints)
        {
            self.damage.report(seq);
        }
        read
    }

    /// Notes the result of an export. Damaged rows are still intact in memory, so the next checkpoint replaces them.
    pub(super) fn note_export<T>(&self, read: io::Result<T>) -> io::Result<T> {
        self.damage.lock().needs_checkpoint |= read.as_ref().is_err_and(is_damage);
        read
    }

    /// Reads the payload of a checkpoint's record.
    pub(super) fn verified_payload(&self, record: &Record) -> io::Result<Option<Bytes>> {
        let (Row::Task(task), Some(wanted)) = (&record.row, record.row.payload()) else {
            return Ok(None);
        };
        let read = match self.payload_at(&wanted, record.payload_offset()?) {
            Ok(payload) if wanted.check(&payload).is_ok() => Ok(Some(payload)),
            Err(error) if !is_damage(&error) => Err(error),
            _ => Err(corrupt(format!(
                "the payload of task {:?} is damaged",
                task.id.to_text()
            ))),
        };
        self.note_read(wanted.seq, read)
    }

    /// Passes on the intact payloads of these tasks. This needs no offsets in memory.
    pub(crate) fn find_payloads(
        &self,
        seqs: &BTreeSet<u64>,
        mut take: impl FnMut(PayloadFacts, Bytes) -> io::Result<()>,
    ) -> io::Result<()> {
        let searched = Blocks::begin(FileAt::new(&*self.file))?.each(|record, offset| {
            let Some(wanted) = record.row.payload().filter(|it| seqs.contains(&it.seq)) else {
                return Ok(());
            };
            match self.payload_at(&wanted, offset) {
                Ok(payload) if wanted.check(&payload).is_ok() => take(wanted, payload),
                _ => Ok(()),
            }
        });
        searched.map(drop)
    }

    /// Writes verified payloads back to their places.
    pub(crate) fn overwrite(&self, payloads: &[(PayloadFacts, Bytes)]) -> io::Result<()> {
        for run in
            payloads.chunk_by(|(one, _), (next, _)| self.file_of(one.seq) == self.file_of(next.seq))
        {
            let misplaced = || corrupt("a payload is not in the checkpoint");
            let slot = self.file_of(run[0].0.seq).ok_or_else(misplaced)?;
            let path = self.payload_files()[slot].path(&self.path);
            let mut places = Vec::new();
            for (facts, payload) in run {
                let offset = self.payload_offsets.get(facts.seq).ok_or_else(misplaced)?;
                places.push((offset, &payload[..]));
            }
            write_back(
                |step| WritableFile::open_existing(step, &path).map(Arc::new),
                &places,
            )?;
        }
        Ok(())
    }

    /// Reads the file from the disk again, without its payload files, and returns whether it is unchanged.
    pub(crate) fn is_intact(&self) -> io::Result<bool> {
        let Some(file) = if_exists(File::open(&self.path))? else {
            return Ok(false);
        };
        advise(&file, Advice::DontNeed)?;
        match verify(&file, &self.path) {
            Err(error) if is_damage(&error) => Ok(false),
            checked => Ok(checked?.id == self.id),
        }
    }

    /// Makes the next reads of payloads come from the disk.
    pub(crate) fn drop_cached_payloads(&self) -> io::Result<()> {
        let mut files = self.payload_files().iter();
        files.try_for_each(|it| advise(&it.file, Advice::DontNeed))
    }
}

impl NewFile {
    /// Writes a verified payload back to its place. It is synced, because a checkpoint may be adopting the file.
    pub(crate) fn overwrite(&self, offset: u64, payload: &[u8]) -> io::Result<()> {
        write_back(|_| Ok(self.file.clone()), &[(offset, payload)])
    }
}

fn write_back(
    open: impl FnOnce(Step) -> io::Result<Arc<WritableFile>>,
    payloads: &[(u64, &[u8])],
) -> io::Result<()> {
    let step = Step::PayloadsRepair;
    let file = open(step)?;
    for (offset, payload) in payloads {
        file.write_at(step, payload, *offset)?;
    }
    file.sync(step)
}

/// Fills the missing or truncated payload files of the newest checkpoint with zeros, so that it opens. Returns the last
/// task of each such file.
pub fn extend_payload_files(dir: &Path, identity: &Lineage) -> io::Result<Vec<u64>> {
    let Some(newest) = list(dir)?.into_iter().next() else {
        return Ok(Vec::new());
    };
    let entries = match peek(&File::open(newest.path)?) {
        Ok(checked) if checked.header.check_identity(identity).is_ok() => match checked.kind {
            Kind::Checkpoint(entries) => entries,
            Kind::Snapshot => Vec::new(),
        },
        Err(error) if !is_damage(&error) => return Err(error),
        _ => Vec::new(),
    };
    let (step, mut extended) = (Step::PayloadsExtend, Vec::new());
    for entry in entries {
        let path = dir.join(payload_files::name(entry.number));
        if if_exists(path.metadata())?.is_none_or(|file| file.len() < entry.bytes) {
            tracing::error!(path = %path.display(), "a payload file is missing or truncated");
            let file = WritableFile::open_or_create(step, &path)?;
            file.resize(step, entry.bytes)?;
            file.sync(step)?;
            sync_directory(step, dir)?;
            extended.push(entry.last_seq);
        }
    }
    Ok(extended)
}
