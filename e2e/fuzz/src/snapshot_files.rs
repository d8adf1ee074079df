//! Writes, reseals and loads snapshots and checkpoints.

use std::path::Path;
use std::{fs, io};

use crate::recorded::{STATES, limits, lineage, membership};
use state::data::Loader;
use state::format::{RowCounts, RowsHash};
use storage::codec::log_id;
use storage::files::is_damage;
use storage::shared_state::AppliedState;
use storage::snapshot::Export;
use storage::snapshot::format::{self, HASH_BYTES, LENGTH_BYTES, Record};
use storage::snapshot::{Frozen, Header, Kind, SnapshotHandle, Snapshots};
use storage::types::StoredMembership;

/// The magic, the format and the header's length.
const PREFIX_BYTES: usize = 16;
/// The last block's hash, and the trailer.
const SUFFIX_BYTES: usize = HASH_BYTES + LENGTH_BYTES + 16 + HASH_BYTES;
const RECORDS_PER_BLOCK: usize = 16;

/// The content of a snapshot or checkpoint, without its framing.
pub struct Content<'a> {
    pub header: Header,
    pub kind: Kind,
    pub records: Vec<Record<'a>>,
}

impl<'a> Content<'a> {
    /// Reads a file of one block up to its first malformed record, ignoring lengths and hashes.
    pub fn of(file: &'a [u8]) -> Option<Content<'a>> {
        let (header, rest) = postcard::take_from_bytes(file.get(PREFIX_BYTES..)?).ok()?;
        let (kind, rest) = match u32::from(file[format::MAGIC.len()]) {
            format::FORMAT => (Kind::Snapshot, rest),
            _ => postcard::take_from_bytes(rest)
                .map(|(files, rest)| (Kind::Checkpoint(files), rest))
                .ok()?,
        };
        let mut rest =
            rest.get(HASH_BYTES + LENGTH_BYTES..rest.len().checked_sub(SUFFIX_BYTES)?)?;
        let mut records = Vec::new();
        while let Ok((record, after)) = Record::decode(rest) {
            records.push(record);
            rest = after;
        }
        Some(Content {
            header,
            kind,
            records,
        })
    }

    /// Makes its counts and state hash match the records.
    pub fn correct_header(&mut self) {
        let header = &mut self.header;
        (header.rows, header.payload_bytes) = (RowCounts::default(), 0);
        let mut hash = RowsHash::new(&header.meta);
        for Record { row, .. } in &self.records {
            hash.row(row);
            header.rows.add(row);
            header.payload_bytes += row.payload().map_or(0, |it| it.bytes as u64);
        }
        header.state_hash = hash.sum();
    }

    /// Returns a file whose counts and hashes match the records.
    pub fn seal(mut self) -> Vec<u8> {
        self.correct_header();
        let (mut file, mut chain) = format::start(&self.header, &self.kind).unwrap();
        let blocks = self.records.chunks(RECORDS_PER_BLOCK);
        for records in blocks.clone() {
            let mut block = Vec::new();
            for record in records {
                record.encode(&mut block);
            }
            chain = format::chained(&chain, &block);
            file.extend([&(block.len() as u32).to_le_bytes()[..], &block, &chain].concat());
        }
        file.extend(format::end(&chain, blocks.len() as u64, self.records.len() as u64).0);
        file
    }
}

/// Writes each recorded state as a member would.
pub fn written() -> impl Iterator<Item = SnapshotHandle> {
    STATES.iter().map(|(state, payloads)| {
        let dir = tempfile::tempdir().unwrap();
        let snapshots = Snapshots::open(dir.path(), lineage(), Vec::new()).unwrap();
        let members = StoredMembership::new(Some(log_id(1, 1)), membership());
        let frozen = Frozen::of(state, log_id(1, 9), &members);
        snapshots.write(&frozen, &mut payloads.clone()).unwrap()
    })
}

/// Each checkpoint that has payloads, with the content of its only payload file.
pub fn checkpoints() -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let useful = written().filter(|it| it.header.payload_bytes > 0);
    useful.filter_map(|handle| {
        let file = handle.read_at(0, usize::MAX).unwrap();
        let Content {
            kind: Kind::Checkpoint(_),
            records,
            ..
        } = Content::of(&file).unwrap()
        else {
            return None;
        };
        let wanted = records.iter().filter_map(|it| it.row.payload());
        let payloads = wanted
            .flat_map(|it| handle.payload(&it).unwrap().unwrap())
            .collect();
        Some((file.clone(), payloads))
    })
}

pub fn bytes_of(export: &Export) -> Vec<u8> {
    export.read_at(0, usize::MAX).unwrap()
}

/// Payload files are numbered from 1.
pub fn open(dir: &Path, file: &[u8], payload_files: &[&[u8]]) -> Option<SnapshotHandle> {
    for (number, content) in (1..).zip(payload_files) {
        fs::write(dir.join(format!("{number:010}.payloads")), content).unwrap();
    }
    let path = dir.join("input.snapshot");
    fs::write(&path, file).unwrap();
    unless_damaged(SnapshotHandle::open(&path, &lineage()))
}

/// Returns the state hash. The next snapshot of that state must load too.
pub fn load(handle: &SnapshotHandle) -> Option<u128> {
    let state = unless_damaged(AppliedState::load(handle, limits()))?.state;
    let mut loader = Loader::new(state.tables().meta.clone(), limits());
    for row in state.tables().rows() {
        loader.row(row).unwrap();
    }
    Some(loader.finish(state.hash()).unwrap().hash())
}

/// Bad content must count as damage, or a member would not fall back to its older snapshot.
pub fn unless_damaged<T>(result: io::Result<T>) -> Option<T> {
    result
        .inspect_err(|error| assert!(is_damage(error), "{error:?}"))
        .ok()
}
