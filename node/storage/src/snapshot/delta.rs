//! Reads a delta: a snapshot without the payloads that its receiver has.
//!
//! Payloads are immutable and numbered in the order of their creates, so one task number says what a member has. The
//! first chunk is a `DeltaStart`, and the others are whole records. The receiver verifies each payload against its row,
//! and the rows against the state hash.

use std::fs::File;
use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};

use super::format::{Header, Record};
use super::read::{Blocks, FileAt};
use super::{Content, SnapshotHandle};
use crate::files::corrupt;
use crate::pacing::pace;
use state::model::Feature;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DeltaStart {
    pub header: Header,
    /// The disk space that the receiver needs.
    pub bytes: u64,
}

pub struct Delta {
    /// The size of the rows on disk and of the payloads. The chunks differ from it by a few bytes per task.
    pub bytes: u64,
    source: SnapshotHandle,
    after_seq: u64,
    /// `None` once it has been read.
    start: Option<DeltaStart>,
    /// `None` after the last block.
    blocks: Option<Blocks<FileAt<Arc<File>>>>,
    /// The unread records of the current block.
    records: Bytes,
}

impl SnapshotHandle {
    /// The receiver stores a delta as a checkpoint.
    pub fn has_deltas(&self) -> bool {
        self.header.meta.feature_level.has(Feature::Checkpoints)
    }

    /// Leaves out the payloads up to task `after_seq`. This may read all rows, so it must not run on an async thread.
    pub fn delta(&self, after_seq: u64) -> io::Result<Delta> {
        let bytes = self.next_bytes() + self.note_export(self.payload_bytes_after(after_seq))?;
        let header = Header::clone(&self.header);
        Ok(Delta {
            bytes,
            source: self.clone(),
            after_seq,
            start: Some(DeltaStart { header, bytes }),
            blocks: Some(self.note_export(Blocks::begin(FileAt::new(self.file.clone())))?),
            records: Bytes::new(),
        })
    }

    fn payload_bytes_after(&self, seq: u64) -> io::Result<u64> {
        if seq == 0 {
            return Ok(self.header.payload_bytes);
        }
        let mut bytes = 0;
        Blocks::begin(FileAt::new(&*self.file))?.each(|record, _| {
            let newer = record.row.payload().filter(|it| it.seq > seq);
            bytes += newer.map_or(0, |it| it.bytes as u64);
            Ok(())
        })?;
        Ok(bytes)
    }
}

impl Delta {
    /// Returns the next chunk, which is empty at the end. Its last record may go beyond `length`.
    pub fn read(&mut self, length: usize) -> io::Result<Vec<u8>> {
        if let Some(start) = self.start.take() {
            return postcard::to_vec(&start).map_err(io::Error::other);
        }
        let chunk = self.read_records(length);
        self.source.note_export(chunk)
    }

    fn read_records(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let (mut chunk, mut read_bytes) = (Vec::with_capacity(length), 0);
        while chunk.len() < length && self.has_record()? {
            let (mut record, rest) = Record::decode(&self.records).map_err(corrupt)?;
            let payload;
            if record
                .row
                .payload()
                .is_none_or(|it| it.seq <= self.after_seq)
            {
                record.payload = None;
            } else if let Content::Checkpoint { .. } = self.source.content {
                payload = self.source.verified_payload(&record)?;
                record.payload = payload.as_deref();
                read_bytes += record.payload.map_or(0, <[u8]>::len);
            }
            record.encode(&mut chunk);
            let record_bytes = self.records.len() - rest.len();
            self.records.advance(record_bytes);
        }
        pace(read_bytes);
        Ok(chunk)
    }

    /// Reads the next block if the current one is used up.
    fn has_record(&mut self) -> io::Result<bool> {
        if let Some(mut blocks) = self.blocks.take_if(|_| self.records.is_empty()) {
            match blocks.next()? {
                Some(block) => (self.records, self.blocks) = (block.records.into(), Some(blocks)),
                None => drop(blocks.end(None)?),
            }
        }
        Ok(!self.records.is_empty())
    }
}
