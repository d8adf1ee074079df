//! Received payloads that no checkpoint names yet. A checkpoint takes their files over like those of a spill.
//!
//! They outlast an interrupted transfer, so the next delta leaves them out, even if it has a newer state or comes from
//! another leader. A restart removes them.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::read::PayloadOffsets;
use super::{NewFile, Snapshots};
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
    pub fn files(&self) -> &[NewFile] {
        &self.files
    }

    pub fn offset(&self, seq: u64) -> Option<u64> {
        self.offsets.get(seq)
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

    /// Does not verify the payload.
    pub fn read(&self, wanted: &PayloadFacts) -> io::Result<Option<Bytes>> {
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
