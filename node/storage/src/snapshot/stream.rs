//! Verifies a snapshot from a byte stream, holding only a few blocks in memory. It checks every byte against the hash
//! chain, every payload against its row, and all rows against the state hash. Only `load` checks that the rows are
//! consistent with each other.

use std::io::{self, Read};

use super::format::Kind;
use super::read::{Blocks, Checked};
use crate::files::bail_corrupt;
use state::format::RowsHash;

/// Verifies a snapshot. This takes seconds for a large state, so it must not run on an async thread.
pub fn verify_stream(input: impl Read + Send) -> io::Result<Checked> {
    let blocks = Blocks::begin(input)?;
    if blocks.kind != Kind::Snapshot {
        bail_corrupt!("expected a snapshot, found a checkpoint");
    }
    let mut rows = RowsHash::new(&blocks.header.meta);
    let checked = blocks.each(|record, _| {
        if let (Some(expected), Some(payload)) = (record.row.payload(), record.payload) {
            expected.check(payload)?;
        }
        rows.row(&record.row);
        Ok(())
    })?;
    let (found, written) = (rows.sum(), checked.header.state_hash);
    if found != written {
        bail_corrupt!("the rows hash to {found:032x}, but the header has {written:032x}");
    }
    Ok(checked)
}
