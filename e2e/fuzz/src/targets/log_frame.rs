//! A frame of the write-ahead log. The input is its header and body, which the target seals into sectors.

use super::check_entry;
use crate::recorded;
use storage::codec::{log_id, put_entry};
use storage::log::frame::{self, FrameCheck, HEADER_BYTES, Header};
use storage::log::sector::{FrameBuffer, SECTOR_BYTES};
use storage::types::{Entry, MemberId, Vote};

const SALT: u32 = 7;
const GENERATION: u32 = 2;
const SEQUENCE: u64 = 3;

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |entries: Vec<Entry>| {
        let mut body = Vec::new();
        entries.iter().for_each(|entry| put_entry(entry, &mut body));
        let header = Header {
            body_bytes: body.len() as u32,
            entries: entries.len() as u32,
            vote: Some(Vote::new_committed(1, MemberId(1))),
            truncate: Some(Some(log_id(1, 0))),
            ..Header::default()
        };
        [&header.encode()[..], &body].concat()
    };
    recorded::logs().map(seed).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    if input.len() >= SECTOR_BYTES {
        read(input);
    }
    let (header, body) = input.split_at_checked(HEADER_BYTES)?;
    let mut buffer = FrameBuffer::default();
    buffer.clear(HEADER_BYTES);
    buffer.put(body);
    read(buffer.seal(header, SALT, GENERATION, SEQUENCE).0)
}

fn read(segment: &[u8]) -> Option<()> {
    let count = frame::sectors_at(&segment[..SECTOR_BYTES], SALT);
    let sectors = &segment[..count.min(segment.len() / SECTOR_BYTES) * SECTOR_BYTES];
    let FrameCheck::Frame { header, .. } = frame::check(sectors, SALT, GENERATION, SEQUENCE) else {
        return None;
    };
    assert_eq!(Header::decode(&header.encode()).as_ref(), Ok(&header));
    let mut entries = Vec::new();
    frame::take_entries(
        &header,
        sectors,
        1..u64::MAX,
        &mut sectors.len(),
        &mut entries,
    )
    .ok()?;
    entries.iter().try_for_each(check_entry)
}
