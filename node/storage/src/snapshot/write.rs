//! Writes a snapshot or a checkpoint from a frozen copy of the state, while the state keeps changing.

use std::io::{self, BufWriter, Write};

use bytes::Bytes;

use super::SnapshotHandle;
use super::format::{
    self, BLOCK_BYTES, FileEntry, HASH_BYTES, Header, Kind, LENGTH_BYTES, Position, Record, chained,
};
use super::payload_files::NewFile;
use super::read::PayloadOffsets;
use crate::codec::put_stored_membership;
use crate::files::bail_corrupt;
use crate::identity::Lineage;
use crate::types::{LogId, StoredMembership};
use state::State;
use state::format::Tables;
use state::model::PayloadFacts;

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
            position: Position::of(last),
            membership,
            tables: state.tables().clone(),
        }
    }
}

/// Supplies the payloads of a snapshot's tasks, in the order of their numbers.
pub trait PayloadSource {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes>;

    /// The snapshot or checkpoint that has the older payloads. A checkpoint shares its files.
    fn base(&self) -> Option<SnapshotHandle> {
        None
    }

    /// The closed files that hold the next payloads, in order. A checkpoint shares these too.
    fn spilled_files(&self) -> Vec<NewFile> {
        Vec::new()
    }

    /// Where a payload is in its spilled file.
    fn spilled_offset(&self, _seq: u64) -> io::Result<Option<u64>> {
        Ok(None)
    }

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
    let header = header(frozen, identity)?;
    let mut out = Blocks::begin(
        BufWriter::with_capacity(BLOCK_BYTES, file),
        &header,
        &Kind::Snapshot,
    )?;
    let mut payload_offsets = PayloadOffsets::default();
    for row in frozen.tables.rows() {
        payloads.check_wanted()?;
        let wanted = row.payload();
        let payload = wanted.map(|wanted| payloads.payload(&wanted)).transpose()?;
        let end = out.record(&Record {
            row,
            payload: payload.as_deref(),
        })?;
        if let Some(wanted) = wanted {
            payload_offsets.add(wanted.seq, end - wanted.bytes as u64);
        }
    }
    out.end()?;
    Ok(payload_offsets)
}

/// Writes the rows of a checkpoint whose payloads are already in `files`.
pub fn encode_checkpoint(
    frozen: &Frozen,
    source: &dyn PayloadSource,
    identity: &Lineage,
    (files, offsets): (&[FileEntry], &PayloadOffsets),
    file: impl Write,
) -> io::Result<()> {
    let header = header(frozen, identity)?;
    let mut out = Blocks::begin(
        BufWriter::with_capacity(BLOCK_BYTES, file),
        &header,
        &Kind::Checkpoint(files.to_vec()),
    )?;
    let mut offsets = offsets.in_order().map(u64::to_le_bytes);
    for row in frozen.tables.rows() {
        source.check_wanted()?;
        let offset = row.payload().and_then(|_| offsets.next());
        let payload = offset.as_ref().map(|bytes| &bytes[..]);
        out.record(&Record { row, payload })?;
    }
    out.end()
}

fn header(frozen: &Frozen, identity: &Lineage) -> io::Result<Header> {
    let tables = &frozen.tables;
    // Recompute the hash from the rows, so that a state that no longer matches its running hash is never written as
    // valid.
    let (state_hash, kept) = (tables.rehash(), tables.hash());
    if state_hash != kept {
        bail_corrupt!("the rows hash to {state_hash:032x}, but the state's hash is {kept:032x}");
    }
    let sizes = tables.payloads().map(|payload| payload.bytes as u64);
    Ok(Header {
        identity: identity.clone(),
        position: frozen.position,
        membership: frozen.membership.clone(),
        rows: tables.counts(),
        payload_bytes: sizes.sum(),
        state_hash,
        meta: tables.meta.clone(),
    })
}

/// The size of a byte string with its length prefix.
pub(super) fn encoded_bytes(length: usize) -> usize {
    length + length.max(1).ilog2() as usize / 7 + 1
}

struct Blocks<W: Write> {
    out: W,
    block: Vec<u8>,
    /// The size that `block` has in a snapshot.
    snapshot_bytes: usize,
    /// Where the block's records begin in the file.
    block_at: u64,
    chain: [u8; HASH_BYTES],
    blocks: u64,
    records: u64,
}

impl<W: Write> Blocks<W> {
    fn begin(mut out: W, header: &Header, kind: &Kind) -> io::Result<Blocks<W>> {
        let (start, chain) = format::start(header, kind)?;
        out.write_all(&start)?;
        Ok(Blocks {
            out,
            block: Vec::with_capacity(BLOCK_BYTES),
            block_at: (start.len() + LENGTH_BYTES) as u64,
            snapshot_bytes: 0,
            chain,
            blocks: 0,
            records: 0,
        })
    }

    /// Returns where the record ends in the file.
    fn record(&mut self, record: &Record<'_>) -> io::Result<u64> {
        let before = self.block.len();
        record.encode(&mut self.block);
        self.snapshot_bytes += self.block.len() - before;
        if let (Some(payload), Some(written)) = (record.row.payload(), record.payload) {
            self.snapshot_bytes += encoded_bytes(payload.bytes);
            self.snapshot_bytes -= encoded_bytes(written.len());
        }
        self.records += 1;
        let end = self.block_at + self.block.len() as u64;
        if self.snapshot_bytes >= BLOCK_BYTES {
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
        self.snapshot_bytes = 0;
        Ok(())
    }

    fn end(mut self) -> io::Result<()> {
        self.flush()?;
        let (end, _) = format::end(&self.chain, self.blocks, self.records);
        self.out.write_all(&end)?;
        self.out.flush()
    }
}
