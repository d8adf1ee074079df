//! The binary format of a segment. Numbers are little-endian, the hash is BLAKE3.
//!
//! ```text
//! magic 8 | format u32 | head length u32 | head (postcard) | entries (storage codec) | hash of all of it
//! ```

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use limits::{BACKUP_SEGMENT_BYTES_MAX, BACKUP_SEGMENT_HEAD_BYTES_MAX};
use storage::codec::{get_entry, put_entry};
use storage::identity::Lineage;
use storage::snapshot::Position;
use storage::types::Entry;

const MAGIC: [u8; 8] = *b"TSKLOGS\n";
pub const FORMAT: u32 = 1;
const HASH_BYTES: usize = 32;

pub type Hash = [u8; HASH_BYTES];

/// The head of a segment. Fields are only ever appended, with a new format number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub identity: Lineage,
    /// The hash of the segment before; `None` if a chain begins here, right after a backup.
    pub previous: Option<Hash>,
    /// Position of the entry before the first one.
    pub after: Position,
    pub last: Position,
    pub entries: u64,
    /// The highest wall time of this segment's entries and all earlier ones, as far as the shipper knew.
    pub wall_time_ms: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Segment {
    pub head: Head,
    pub entries: Vec<Entry>,
    /// Hash of the unencrypted segment. The next segment contains it.
    pub hash: Hash,
}

impl Segment {
    /// Whether the segment starts a chain, and so follows a backup instead of another segment.
    pub fn starts_chain(&self) -> bool {
        self.head.previous.is_none()
    }
}

/// A segment that is ready to be written. `hash` is that of the content before any encryption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    pub bytes: Bytes,
    pub hash: Hash,
}

impl Head {
    pub fn first_index(&self) -> u64 {
        self.after.index.saturating_add(1)
    }
}

pub fn encode(head: &Head, entries: &[Entry]) -> Encoded {
    let head = postcard::to_vec(head).expect("a segment header always serializes");
    let mut out = Vec::new();
    out.put_slice(&MAGIC);
    out.put_u32_le(FORMAT);
    out.put_u32_le(head.len() as u32);
    out.put_slice(&head);
    entries.iter().for_each(|entry| put_entry(entry, &mut out));
    let hash = *blake3::hash(&out).as_bytes();
    out.put_slice(&hash);
    Encoded {
        bytes: out.into(),
        hash,
    }
}

/// Decodes a segment and checks everything in it. `object` is the segment's full name, for errors.
pub fn decode(
    bytes: &Bytes,
    object: &str,
    lineage: &Lineage,
    first_index: u64,
) -> Result<Segment, Error> {
    let damaged = |reason: &str| Error::damaged(object, reason);
    if bytes.len() > BACKUP_SEGMENT_BYTES_MAX {
        return Err(damaged("it is too long"));
    }
    let content_bytes = bytes
        .len()
        .checked_sub(HASH_BYTES)
        .filter(|content| *content >= 16)
        .ok_or_else(|| damaged("it is truncated"))?;
    let (mut from, written) = (bytes.slice(..content_bytes), bytes.slice(content_bytes..));
    let hash = *blake3::hash(&from).as_bytes();
    if hash[..] != written[..] {
        return Err(damaged("its hash does not match its content"));
    }
    if from.split_to(8)[..] != MAGIC {
        return Err(damaged("it is not a log segment"));
    }
    let format = from.get_u32_le();
    if format != FORMAT {
        return Err(Error::newer(object, "format", format, FORMAT));
    }
    let head_bytes = from.get_u32_le() as usize;
    if head_bytes > BACKUP_SEGMENT_HEAD_BYTES_MAX.min(from.len()) {
        return Err(damaged("its header is too long"));
    }
    let head: Head = postcard::from_bytes(&from.split_to(head_bytes))
        .map_err(|error| damaged(&format!("its header is invalid: {error}")))?;
    if head.identity != *lineage {
        return Err(Error::foreign(object, &head.identity, lineage));
    }
    if head.first_index() != first_index {
        let reason = format!("it starts at entry {}", head.first_index());
        return Err(damaged(&reason));
    }
    let entries = decode_entries(from, &head, object)?;
    Ok(Segment {
        head,
        entries,
        hash,
    })
}

/// Decodes the entries. They must be gapless from the first index to the last, and their terms must never
/// decrease.
fn decode_entries(mut from: Bytes, head: &Head, object: &str) -> Result<Vec<Entry>, Error> {
    let damaged = |reason: String| Error::damaged(object, reason);
    let mut entries = Vec::new();
    let mut before = head.after;
    while !from.is_empty() {
        let entry = get_entry(&mut from).map_err(|error| damaged(error.to_string()))?;
        let at = Position::of(entry.log_id);
        if Some(at.index) != before.index.checked_add(1) || at.term < before.term {
            return Err(damaged(format!("entry {at:?} follows {before:?}")));
        }
        before = at;
        entries.push(entry);
    }
    let (found, named) = (entries.len() as u64, head.entries);
    match before == head.last && found == named && found > 0 {
        true => Ok(entries),
        false => Err(damaged(format!(
            "it has {found} entries up to {before:?}, but its header has {named} up to {:?}",
            head.last
        ))),
    }
}
