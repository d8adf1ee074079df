//! The state hash. Each row hashes to 128 bits of XXH3 over its table tag and stored bytes. Row hashes are summed, so
//! the total is independent of order and can be updated incrementally. It detects accidental divergence and corruption,
//! not tampering. From feature level 11 on, the digest of a record's large value stands in for the value.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_128;

use super::encode::encode_into;
use super::extras::Extra;
use super::row::Row;
use super::{read_all, visit};
use crate::model::{Feature, Level, Meta, RecordRow, TaskRow};

const META: u8 = 1;

const TABLES_FROM: u8 = 2;

#[derive(Debug)]
pub struct RowsHash {
    sum: u128,
    level: Level,
    scratch: Vec<u8>,
}

impl RowsHash {
    pub fn new(meta: &Meta) -> RowsHash {
        let mut scratch = vec![META];
        encode_into(meta, &mut scratch);
        RowsHash {
            sum: xxh3_128(&scratch),
            level: meta.feature_level,
            scratch,
        }
    }

    pub fn row(&mut self, row: &Row<'_>) {
        let hash = hash_at(self.level, row, &mut self.scratch);
        self.sum = self.sum.wrapping_add(hash);
    }

    /// The `State::hash` of a state with these rows.
    pub fn sum(&self) -> u128 {
        self.sum
    }
}

pub(crate) fn hash_at(level: Level, row: &Row<'_>, scratch: &mut Vec<u8>) -> u128 {
    match row {
        Row::Record(record)
            if let Some(digest) = record.digest()
                && level.has(Feature::ValueDigests) =>
        {
            let short = RecordRow {
                text: [record.key_bytes(), digest].concat().into(),
                ..RecordRow::clone(record)
            };
            row_hash(&Row::Record(Cow::Owned(short)), scratch)
        }
        row => row_hash(row, scratch),
    }
}

/// For rows other than records, whose hash is the same at every level.
pub(crate) fn row_hash(row: &Row<'_>, scratch: &mut Vec<u8>) -> u128 {
    visit();
    scratch.clear();
    encode_into(row, scratch);
    scratch[0] += TABLES_FROM;
    xxh3_128(read_all(scratch))
}

impl TaskRow {
    /// Recomputes and stores the hash of the row and its extras.
    pub(super) fn rehash(&mut self, scratch: &mut Vec<u8>) {
        let mut hash = row_hash(&Row::Task(Cow::Borrowed(self)), scratch);
        if self.extras.is_some() {
            for row in Extra::ALL.iter().filter_map(|kind| kind.of(self)) {
                hash = hash.wrapping_add(row_hash(&row, scratch));
            }
        }
        self.hash = hash.to_le_bytes();
    }
}
