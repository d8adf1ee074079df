//! A shipped log segment. The input is the segment without its final hash.

use super::check_entry;
use crate::recorded::{self, lineage};
use backup::log::segment::{Head, decode, encode};
use storage::snapshot::Position;
use storage::types::Entry;

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |entries: Vec<Entry>| {
        let head = Head {
            identity: lineage(),
            previous: Some([7; 32]),
            after: Position::default(),
            last: Position::of(entries.last().unwrap().log_id),
            entries: entries.len() as u64,
            wall_time_ms: 1,
        };
        let encoded = encode(&head, &entries);
        encoded.bytes.strip_suffix(&encoded.hash).unwrap().to_vec()
    };
    recorded::logs().map(seed).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let read = |bytes| decode(&bytes, "input", &lineage(), 1);
    let segment = read([input, blake3::hash(input).as_bytes()].concat().into()).ok()?;
    let again = read(encode(&segment.head, &segment.entries).bytes).unwrap();
    assert_eq!(
        (&again.head, &again.entries),
        (&segment.head, &segment.entries)
    );
    segment.entries.iter().try_for_each(check_entry)
}
