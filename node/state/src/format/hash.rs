//! The state hash. Each row hashes to 128 bits of XXH3 over its table tag and stored bytes. Row hashes are summed, so
//! the total is independent of order and can be updated incrementally. It detects accidental divergence and corruption,
//! not tampering.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_128;

use super::encode::encode_into;
use super::row::Row;
use super::visit;
use crate::model::{Meta, TaskRow};

const META: u8 = 1;

const TABLES_FROM: u8 = 2;

#[derive(Debug, Default)]
pub struct RowsHash {
    sum: u128,
    scratch: Vec<u8>,
}

impl RowsHash {
    pub fn meta(&mut self, meta: &Meta) {
        let mut bytes = vec![META];
        encode_into(meta, &mut bytes);
        self.sum = self.sum.wrapping_add(xxh3_128(&bytes));
    }

    pub fn row(&mut self, row: &Row<'_>) {
        self.sum = self.sum.wrapping_add(row_hash(row, &mut self.scratch));
    }

    /// The `State::hash` of a state with these rows.
    pub fn sum(&self) -> u128 {
        self.sum
    }
}

pub(crate) fn row_hash(row: &Row<'_>, scratch: &mut Vec<u8>) -> u128 {
    visit();
    scratch.clear();
    encode_into(row, scratch);
    scratch[0] += TABLES_FROM;
    xxh3_128(scratch)
}

impl TaskRow {
    /// Recomputes, stores and returns the row's hash.
    pub(crate) fn rehash(&mut self, scratch: &mut Vec<u8>) -> u128 {
        let hash = row_hash(&Row::Task(Cow::Borrowed(self)), scratch);
        self.hash = hash.to_le_bytes();
        hash
    }
}
