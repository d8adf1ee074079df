//! The hash of a row: 128 bits of XXH3 over its table and its persisted bytes. Rows' hashes are added up, so the sum
//! does not depend on order and follows a change by one subtraction and one addition. It tells members and copies that
//! differ by accident; who could forge one has other ways.

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

use super::row::Row;
use super::tables::Meta;

/// The byte before those of `Meta`.
const META: u8 = 1;
/// The byte that stands for the first table.
const TABLES_FROM: u8 = 2;

/// The hash of a state whose rows come one by one, without keeping them.
#[derive(Debug, Default)]
pub struct RowsHash {
    sum: u128,
    scratch: Vec<u8>,
}

impl RowsHash {
    pub fn meta(&mut self, meta: &Meta) {
        let hash = xxh3_128(&encoded(meta, vec![META]));
        self.sum = self.sum.wrapping_add(hash);
    }

    pub fn row(&mut self, row: &Row<'_>) {
        self.sum = self.sum.wrapping_add(of(row, &mut self.scratch));
    }

    /// The `State::hash` of a state with these rows.
    pub fn sum(&self) -> u128 {
        self.sum
    }
}

pub(super) fn of(row: &Row<'_>, scratch: &mut Vec<u8>) -> u128 {
    scratch.clear();
    let mut bytes = encoded(row, std::mem::take(scratch));
    bytes[0] += TABLES_FROM;
    *scratch = bytes;
    xxh3_128(scratch)
}

fn encoded<T: Serialize>(value: &T, before: Vec<u8>) -> Vec<u8> {
    postcard::to_extend(value, before).expect("rows are plain values and a Vec grows")
}

/// The hash by which payloads are compared.
pub fn of_payload(payload: &[u8]) -> [u8; 16] {
    let hash = blake3::hash(payload);
    *hash
        .as_bytes()
        .first_chunk()
        .expect("a BLAKE3 hash has 32 bytes")
}
