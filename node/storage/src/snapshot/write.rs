//! Writes a snapshot from a frozen copy of the state, while the state keeps changing.

use std::io::{self, BufWriter, Write};

use bytes::Bytes;

use super::format::{BLOCK_BYTES, FORMAT, HASH_BYTES, Header, MAGIC, Position, Record, chained};
use super::read::PayloadOffsets;
use crate::codec::put_stored_membership;
use crate::files::bail_corrupt;
use crate::identity::Lineage;
use crate::shared_state::position;
use crate::types::{LogId, StoredMembership};
use state::State;
use state::format::Tables;
use state::model::PayloadFacts;

/// Bytes of a block's length, which precedes the block.
const LENGTH_BYTES: usize = 4;

/// A copy of the state at one moment.
#[derive(Debug, Clone, Default)]
pub struct Frozen {
    pub position: Position,
    pub membership: Vec<u8>,
    pub tables: Tables,
}

impl Frozen {
    /// Copies the state after the entry `last`.
    pub fn of(state: &State, last: LogId, members: &StoredMembership) -> Frozen {
        let mut membership = Vec::new();
        put_stored_membership(members, &mut membership);
        Frozen {
            position: position(last),
            membership,
            tables: state.tables().clone(),
        }
    }
}

/// Supplies the payloads of a snapshot's tasks, in the order of their numbers.
pub trait PayloadSource {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes>;

    /// Called before each row. An error aborts the snapshot.
    fn check_wanted(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a snapshot and returns its payload offsets. After an error, the file fails verification.
pub fn encode(
    frozen: &Frozen,
    payloads: &mut dyn PayloadSource,
    identity: &Lineage,
    file: impl Write,
) -> io::Result<PayloadOffsets> {
    let tables = &frozen.tables;
    // Recompute the hash from the rows, so that a state that no longer matches its running hash is never written as
    // valid.
    let (state_hash, kept) = (tables.rehash(), tables.hash());
    if state_hash != kept {
        bail_corrupt!("the rows hash to {state_hash:032x}, but the state's hash is {kept:032x}");
    }
    let sizes = tables.payloads().map(|payload| payload.bytes as u64);
    let header = Header {
        identity: identity.clone(),
        position: frozen.position,
        membership: frozen.membership.clone(),
        rows: tables.counts(),
        payload_bytes: sizes.sum(),
        state_hash,
        meta: tables.meta.clone(),
    };
    let mut out = Blocks::begin(BufWriter::with_capacity(BLOCK_BYTES, file), &header)?;
    let mut payload_offsets = PayloadOffsets::default();
    for row in tables.rows() {
        payloads.check_wanted()?;
        let wanted = row.payload();
        let payload = wanted.map(|wanted| payloads.payload(&wanted)).transpose()?;
        let end = out.record(&Record {
            row,
            payload: payload.as_deref(),
        })?;
        if let Some(wanted) = wanted {
            payload_offsets.add(&wanted, end);
        }
    }
    out.end()?;
    Ok(payload_offsets)
}

struct Blocks<W: Write> {
    out: W,
    block: Vec<u8>,
    /// Where the block's records begin in the file.
    block_at: u64,
    chain: [u8; HASH_BYTES],
    blocks: u64,
    records: u64,
}

impl<W: Write> Blocks<W> {
    fn begin(mut out: W, header: &Header) -> io::Result<Blocks<W>> {
        let header = postcard::to_stdvec(header).map_err(io::Error::other)?;
        let length = (header.len() as u32).to_le_bytes();
        let start = [&MAGIC[..], &FORMAT.to_le_bytes(), &length, &header].concat();
        let chain = chained(&[0; HASH_BYTES], &start);
        out.write_all(&start)?;
        out.write_all(&chain)?;
        Ok(Blocks {
            out,
            block: Vec::with_capacity(BLOCK_BYTES),
            block_at: (start.len() + HASH_BYTES + LENGTH_BYTES) as u64,
            chain,
            blocks: 0,
            records: 0,
        })
    }

    /// Returns where the record ends in the file.
    fn record(&mut self, record: &Record<'_>) -> io::Result<u64> {
        let block = std::mem::take(&mut self.block);
        self.block = record.encode(block).map_err(io::Error::other)?;
        self.records += 1;
        let end = self.block_at + self.block.len() as u64;
        if self.block.len() >= BLOCK_BYTES {
            self.flush()?;
        }
        Ok(end)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        self.chain = chained(&self.chain, &self.block);
        self.out
            .write_all(&(self.block.len() as u32).to_le_bytes())?;
        self.out.write_all(&self.block)?;
        self.out.write_all(&self.chain)?;
        self.blocks += 1;
        self.block_at += (self.block.len() + HASH_BYTES + LENGTH_BYTES) as u64;
        self.block.clear();
        Ok(())
    }

    fn end(mut self) -> io::Result<()> {
        self.flush()?;
        let counts = [self.blocks.to_le_bytes(), self.records.to_le_bytes()].concat();
        self.out.write_all(&0u32.to_le_bytes())?;
        self.out.write_all(&counts)?;
        self.out.write_all(&chained(&self.chain, &counts))?;
        self.out.flush()
    }
}
