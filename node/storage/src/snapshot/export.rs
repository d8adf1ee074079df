//! Presents a checkpoint and its payload files as a snapshot, for a transfer or a backup, without writing it.
//!
//! Both need the snapshot's id first, which is a hash of its content. So one pass reads everything and notes the hash
//! of each block. After that, any block can be built again on its own.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;

use super::SnapshotHandle;
use super::format::{self, BLOCK_BYTES, HASH_BYTES, Kind, LENGTH_BYTES, Record, chained, id_of};
use super::handle::{Content, buffer};
use super::read::{Block, Blocks, FileAt};
use super::write::encoded_bytes;
use crate::files::{bail_corrupt, corrupt};
use crate::pacing::pace;

/// The bytes of a state's snapshot, whether its file is a snapshot or a checkpoint.
#[derive(Debug, Clone)]
pub struct Export {
    /// The same id means the same bytes.
    pub id: String,
    pub bytes: u64,
    pub source: SnapshotHandle,
}

/// How to build a checkpoint's snapshot.
#[derive(Debug)]
pub(crate) struct Parts {
    id: String,
    /// Each part, with the offset at which it ends.
    parts: Vec<(u64, Part)>,
}

#[derive(Debug)]
enum Part {
    Literal(Vec<u8>),
    /// The position and size of the block's rows in the checkpoint, and its hash in the snapshot.
    Block {
        at: u64,
        bytes: u32,
        hash: [u8; HASH_BYTES],
    },
}

impl SnapshotHandle {
    /// The size of this state's snapshot. For a checkpoint, this reads the rows.
    pub fn export_bytes(&self) -> io::Result<u64> {
        if let Content::Snapshot(_) = self.content {
            return Ok(self.bytes);
        }
        let blocks = Blocks::begin(FileAt::new(&*self.file))?;
        let start = |kind| format::start(&self.header, kind).map(|(start, _)| start.len());
        let mut bytes = self.bytes as usize + start(&Kind::Snapshot)? - start(&blocks.kind)?;
        blocks.each(|record, _| {
            if let Some(payload) = record.row.payload() {
                bytes = bytes + encoded_bytes(payload.bytes) - encoded_bytes(size_of::<u64>());
            }
            Ok(())
        })?;
        Ok(bytes as u64)
    }

    /// For a checkpoint, the first call reads and verifies every payload, so it must not run on an async thread.
    pub fn export(&self) -> io::Result<Export> {
        let (id, bytes) = match &self.content {
            Content::Snapshot(_) => (self.id.clone(), self.bytes),
            Content::Checkpoint { parts, .. } => {
                let Parts { id, parts } = self.parts(parts)?;
                (id.clone(), parts.last().map_or(0, |(end, _)| *end))
            }
        };
        let source = self.clone();
        Ok(Export { id, bytes, source })
    }

    fn parts<'a>(&self, known: &'a OnceLock<Parts>) -> io::Result<&'a Parts> {
        if let Some(parts) = known.get() {
            return Ok(parts);
        }
        let parts = self.note_export(Parts::of(self))?;
        Ok(known.get_or_init(|| parts))
    }
}

impl Export {
    /// Reads up to `length` bytes. Returns fewer only at the end.
    pub fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let source = &self.source;
        match &source.content {
            Content::Snapshot(_) => source.read_at(offset, length).inspect(|it| pace(it.len())),
            Content::Checkpoint { parts, .. } => {
                let mut bytes = buffer(self.bytes, offset, length);
                source.note_export(source.parts(parts)?.read(source, offset, &mut bytes))?;
                Ok(bytes)
            }
        }
    }
}

impl Parts {
    fn of(checkpoint: &SnapshotHandle) -> io::Result<Parts> {
        let (start, mut hash) = format::start(&checkpoint.header, &Kind::Snapshot)?;
        let (mut end, mut record_count) = (start.len() as u64, 0);
        let mut parts = vec![(end, Part::Literal(start))];
        let mut blocks = Blocks::begin(FileAt::new(&*checkpoint.file))?;
        while let Some(Block { records, at }) = blocks.next()? {
            let (block, count) = with_payloads(checkpoint, &records)?;
            hash = chained(&hash, &block);
            end += (LENGTH_BYTES + block.len() + HASH_BYTES) as u64;
            record_count += count;
            let bytes = records.len() as u32;
            parts.push((end, Part::Block { at, bytes, hash }));
        }
        blocks.end(Some(record_count))?;
        let (trailer, hash) = format::end(&hash, parts.len() as u64 - 1, record_count);
        parts.push((end + trailer.len() as u64, Part::Literal(trailer)));
        Ok(Parts {
            id: id_of(&hash),
            parts,
        })
    }

    /// The range must lie within the snapshot.
    fn read(
        &self,
        checkpoint: &SnapshotHandle,
        mut offset: u64,
        mut into: &mut [u8],
    ) -> io::Result<()> {
        while !into.is_empty() {
            let (end, part) = &self.parts[self.parts.partition_point(|(end, _)| *end <= offset)];
            let content = part.content(checkpoint)?;
            let Some(skipped) = content.len().checked_sub((end - offset) as usize) else {
                bail_corrupt!("the checkpoint has changed during its export");
            };
            offset += io::Write::write(&mut into, &content[skipped..])? as u64;
        }
        Ok(())
    }
}

impl Part {
    fn content(&self, checkpoint: &SnapshotHandle) -> io::Result<Vec<u8>> {
        match self {
            Part::Literal(bytes) => Ok(bytes.clone()),
            Part::Block { at, bytes, hash } => {
                let mut rows = vec![0; *bytes as usize];
                checkpoint.file.read_exact_at(&mut rows, *at)?;
                let (block, _) = with_payloads(checkpoint, &rows)?;
                Ok([&(block.len() as u32).to_le_bytes()[..], &block, hash].concat())
            }
        }
    }
}

/// Turns a block of a checkpoint into that of the snapshot. Also returns its number of records.
fn with_payloads(checkpoint: &SnapshotHandle, mut rows: &[u8]) -> io::Result<(Vec<u8>, u64)> {
    let (mut block, mut count) = (Vec::with_capacity(BLOCK_BYTES), 0);
    while !rows.is_empty() {
        let (record, rest) = Record::decode(rows).map_err(corrupt)?;
        let payload = checkpoint.verified_payload(&record)?;
        let record = Record {
            payload: payload.as_deref(),
            ..record
        };
        record.encode(&mut block);
        (rows, count) = (rest, count + 1);
    }
    pace(block.len());
    Ok((block, count))
}
