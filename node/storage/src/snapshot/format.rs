//! The format of a snapshot file. Numbers are little-endian, hashes are BLAKE3.
//!
//! ```text
//! magic 8 | format u32 | length u32 | header (postcard) | hash of all of it
//! block:    length u32 > 0 | records (postcard, whole) | hash of (previous hash, records)
//! …
//! end:      0u32 | blocks u64 | records u64 | hash of (previous hash, both counts)
//! ```
//!
//! Each hash covers the one before it. So the last hash covers the whole file, and the file's id is made
//! from it.
//!
//! A checkpoint has its own format number and two differences. Its header is followed by a list of payload files, and
//! each payload is replaced by its offset in one of them, as a u64. Each block has the same rows as in the snapshot.

use std::io;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::files::{bail_corrupt, corrupt};
use crate::identity::Lineage;
use crate::types::LogId;
use state::format::{DecodeError, Row, RowCounts, encode_into};
use state::model::Meta;

pub const MAGIC: [u8; 8] = *b"TSKSNAP\n";
pub const FORMAT: u32 = 1;
/// Never leaves the member's volume.
pub const CHECKPOINT_FORMAT: u32 = 2;
/// Bytes of a block's length, which precedes the block.
pub const LENGTH_BYTES: usize = 4;
pub const HASH_BYTES: usize = 32;
/// A block is closed once it reaches this size. A record never spans two blocks.
pub const BLOCK_BYTES: usize = 256 << 10;
/// Largest block: `BLOCK_BYTES` and one more record with its payload, result and texts.
pub const BLOCK_BYTES_MAX: usize = 4 << 20;
/// Largest header. It holds a membership, the latest reservations and the payload files.
pub const HEADER_BYTES_MAX: usize = 1 << 20;

/// Term and index of the last log entry in the snapshot. A later term is always newer.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Position {
    pub term: u64,
    pub index: u64,
}

impl Position {
    pub fn of(log_id: LogId) -> Position {
        Position {
            term: log_id.committed_leader_id().term,
            index: log_id.index(),
        }
    }

    /// Parses the position in a snapshot's file name.
    pub fn parse(text: &str) -> Option<Position> {
        let (term, index) = text.split_once('-')?;
        Some(Position {
            term: term.parse().ok()?,
            index: index.parse().ok()?,
        })
    }
}

/// The header of a snapshot file. New fields are only appended, with a new format number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub identity: Lineage,
    pub position: Position,
    /// The membership, encoded by `storage::codec`.
    pub membership: Vec<u8>,
    pub rows: RowCounts,
    pub payload_bytes: u64,
    pub state_hash: u128,
    pub meta: Meta,
}

/// The two kinds of file, which differ in where they keep payloads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// After their rows.
    Snapshot,
    /// In these payload files.
    Checkpoint(Vec<FileEntry>),
}

/// A payload file in a checkpoint's list, which is sorted by `last_seq`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    pub number: u64,
    /// The file has the payloads of the tasks after the previous file's, up to this one.
    pub last_seq: u64,
    pub bytes: u64,
    /// The wall time of the state that was written.
    pub created_ms: u64,
}

/// A row, followed by its payload if it is a task. Rows are in the order of `Tables::rows`.
#[derive(Debug)]
pub struct Record<'a> {
    pub row: Row<'a>,
    pub payload: Option<&'a [u8]>,
}

impl<'a> Record<'a> {
    /// Appends the record to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        encode_into(&self.row, out);
        if let Row::Task(_) = self.row {
            encode_into(&self.payload.map(Bytes::new), out);
        }
    }

    /// Returns the record at the start of these bytes, and the bytes after it. A payload ends where its record
    /// does.
    pub fn decode(bytes: &'a [u8]) -> Result<(Record<'a>, &'a [u8]), DecodeError> {
        let (row, rest) = postcard::take_from_bytes(bytes)?;
        let (payload, rest): (Option<&Bytes>, _) = match row {
            Row::Task(_) => postcard::take_from_bytes(rest)?,
            _ => (None, rest),
        };
        let payload = payload.map(|payload| &**payload);
        Ok((Record { row, payload }, rest))
    }

    /// In a checkpoint, where the payload is in its file.
    pub fn payload_offset(&self) -> io::Result<u64> {
        let offset = self.payload.and_then(|bytes| bytes.try_into().ok());
        let invalid = || corrupt("a task in the checkpoint has no payload offset");
        offset.map(u64::from_le_bytes).ok_or_else(invalid)
    }
}

impl Header {
    pub fn check_identity(&self, expected: &Lineage) -> io::Result<()> {
        let found = &self.identity;
        if found != expected {
            bail_corrupt!("the snapshot belongs to {found}, not to {expected}");
        }
        Ok(())
    }
}

/// Encodes all that precedes the first block, and also returns its hash.
pub fn start(header: &Header, kind: &Kind) -> io::Result<(Vec<u8>, [u8; HASH_BYTES])> {
    let (format, header) = match kind {
        Kind::Snapshot => (FORMAT, postcard::to_vec(header)),
        Kind::Checkpoint(files) => (CHECKPOINT_FORMAT, postcard::to_vec(&(header, files))),
    };
    let header = header.map_err(io::Error::other)?;
    let length = (header.len() as u32).to_le_bytes();
    let mut start = [&MAGIC[..], &format.to_le_bytes(), &length, &header].concat();
    let hash = chained(&[0; HASH_BYTES], &start);
    start.extend(hash);
    Ok((start, hash))
}

/// Encodes all that follows the last block, and also returns the last hash.
pub fn end(chain: &[u8; HASH_BYTES], blocks: u64, records: u64) -> (Vec<u8>, [u8; HASH_BYTES]) {
    let counts = [blocks.to_le_bytes(), records.to_le_bytes()].concat();
    let hash = chained(chain, &counts);
    ([&[0; LENGTH_BYTES][..], &counts, &hash].concat(), hash)
}

pub fn chained(previous: &[u8; HASH_BYTES], bytes: &[u8]) -> [u8; HASH_BYTES] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(previous);
    hasher.update(bytes);
    *hasher.finalize().as_bytes()
}

/// Returns the id of a file: the first 128 bits of its last hash.
pub fn id_of(last_hash: &[u8; HASH_BYTES]) -> String {
    blake3::Hash::from(*last_hash).to_hex()[..32].to_owned()
}
