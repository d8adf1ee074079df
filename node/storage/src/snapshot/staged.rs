//! Received payloads that no checkpoint names yet. A checkpoint takes their files over like those of a spill.
//!
//! They outlast an interrupted transfer, so the next delta leaves them out, even if it has a newer state or comes from
//! another leader. A restart removes them.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::read::PayloadOffsets;
use super::{NewFile, PayloadSource, SnapshotHandle, Snapshots};
use crate::tiers::{Tiers, checked};
use limits::PAYLOAD_FILE_BYTES;
use state::model::PayloadFacts;

#[derive(Debug, Default)]
pub(crate) struct Staged {
    pub last_seq: u64,
    /// Set once this member's own checkpoint has failed to match a delta. Every payload must then be received.
    pub ignores_base: bool,
    files: Vec<NewFile>,
    offsets: PayloadOffsets,
    /// Continues the last file.
    unwritten: Vec<u8>,
}

impl Staged {
    pub fn contains(&self, seq: u64) -> bool {
        self.offsets.get(seq).is_some()
    }

    /// `seq` must be above `last_seq`.
    pub fn add(&mut self, snapshots: &Snapshots, seq: u64, payload: &[u8]) -> io::Result<()> {
        let written = match self.files.last().filter(|file| !file.is_full()) {
            Some(file) => file.bytes,
            None => {
                let number = snapshots.arrivals.fetch_add(1, Ordering::Relaxed);
                let path = snapshots.dir.join(format!("staged-{number}.tmp"));
                self.files.push(NewFile::create(&path)?);
                0
            }
        };
        self.offsets.add(seq, written + self.unwritten.len() as u64);
        self.unwritten.extend_from_slice(payload);
        self.last_seq = seq;
        match written + self.unwritten.len() as u64 >= PAYLOAD_FILE_BYTES {
            true => self.flush(),
            false => Ok(()),
        }
    }

    pub fn flush(&mut self) -> io::Result<()> {
        if let Some(file) = self
            .files
            .last_mut()
            .filter(|it| it.last_seq < self.last_seq)
        {
            file.append(&self.unwritten, self.last_seq)?;
            self.unwritten.clear();
        }
        Ok(())
    }

    pub fn discard(&mut self) {
        for file in std::mem::take(self).files {
            if let Err(error) = file.remove() {
                tracing::warn!(%error, "cannot remove received payloads; the next start will");
            }
        }
    }

    fn read(&self, wanted: &PayloadFacts) -> io::Result<Option<Bytes>> {
        let slot = self
            .files
            .partition_point(|file| file.last_seq < wanted.seq);
        let Some((file, offset)) = self.files.get(slot).zip(self.offsets.get(wanted.seq)) else {
            return Ok(None);
        };
        let mut payload = vec![0; wanted.bytes];
        file.file.file().read_exact_at(&mut payload, offset)?;
        Ok(Some(payload.into()))
    }
}

/// The payloads of a received state.
pub(crate) struct ReceivedPayloads<'a> {
    /// Those of this member's own checkpoint.
    pub older: Tiers,
    pub staged: &'a Staged,
}

impl PayloadSource for ReceivedPayloads<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        match self.staged.read(wanted)? {
            None => Tiers::payload(&self.older, wanted),
            found => checked(wanted, found),
        }
    }

    fn base(&self) -> Option<SnapshotHandle> {
        self.older.base()
    }

    fn spilled_files(&self) -> Vec<NewFile> {
        self.staged.files.clone()
    }

    fn spilled_offset(&self, seq: u64) -> io::Result<Option<u64>> {
        Ok(self.staged.offsets.get(seq))
    }
}
