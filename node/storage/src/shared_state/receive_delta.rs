//! Receives a delta from the leader, and turns it into a checkpoint that is ready to install.
//!
//! ```text
//! rows ─────────────▶ the new state, built as they arrive ─┐
//! new payloads ─────▶ staged files ────────────────────────┼─▶ checkpoint, written like any other
//! omitted payloads ─▶ the files of the last checkpoint ────┘
//! ```
//!
//! The snapshot lock is held until the install. So the last checkpoint stays as it is, and memory holds only two states.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use super::{Shared, SharedState};
use crate::files::{bail_corrupt, corrupt};
use crate::snapshot::format::Record;
use crate::snapshot::{
    DeltaStart, Frozen, Header, NewFile, PayloadSource, Prepared, SnapshotHandle, Staged, loader,
};
use crate::tiers::{Tiers, checked};
use state::data::Loader;
use state::model::PayloadFacts;

pub struct DeltaReceiver {
    /// `None` before the first chunk.
    rows: Option<(Header, Loader)>,
    payloads: Payloads,
}

struct Payloads {
    shared: Arc<Shared>,
    /// Payloads in memory or in a spill do not count, because the install drops them.
    base: Option<SnapshotHandle>,
    staged: OwnedMutexGuard<Staged>,
}

impl DeltaReceiver {
    /// Blocks until a checkpoint in progress is written.
    pub fn begin(store: &SharedState) -> DeltaReceiver {
        let lock = tokio::task::unconstrained(store.snapshot_lock.clone().lock_owned());
        let staged = host::thread::block_on(lock);
        let base = store.base().filter(|_| !staged.ignores_base);
        let shared = store.shared.clone();
        DeltaReceiver {
            rows: None,
            payloads: Payloads {
                shared,
                base,
                staged,
            },
        }
    }

    /// The last task whose payload this member has.
    pub fn last_seq(&self) -> u64 {
        self.payloads.last_seq()
    }

    /// After an error, the receiver must be dropped.
    pub fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        let written = match &mut self.rows {
            None => self.start(chunk),
            Some((_, loader)) => self.payloads.take_records(chunk, loader),
        };
        written.inspect_err(|_| self.payloads.start_over())
    }

    fn start(&mut self, chunk: &[u8]) -> io::Result<()> {
        let shared = &self.payloads.shared;
        let DeltaStart { header, bytes } = postcard::from_bytes(chunk).map_err(corrupt)?;
        header.check_identity(shared.snapshots.identity())?;
        let loader = loader(&header, shared.limits)?;
        shared.snapshots.make_room(bytes)?;
        self.rows = Some((header, loader));
        Ok(())
    }

    /// Verifies the state and writes its checkpoint. No other is taken until the result is installed or dropped.
    pub fn finish(self) -> io::Result<SnapshotHandle> {
        let (header, loader) = self.rows.ok_or_else(|| corrupt("the snapshot is empty"))?;
        let state = loader.finish(header.state_hash)?;
        let frozen = Frozen {
            position: header.position,
            membership: header.membership,
            tables: state.tables().clone(),
        };
        let mut payloads = self.payloads;
        let mut source = ReceivedPayloads {
            older: payloads.base.clone().map(Tiers::of).unwrap_or_default(),
            staged: &payloads.staged,
        };
        let written = payloads.shared.snapshots.write(&frozen, &mut source);
        let written = written.inspect_err(|_| payloads.start_over())?;
        let prepared = Prepared {
            state,
            lock: payloads.staged,
        };
        payloads.shared.snapshots.arrived(written, Some(prepared))
    }
}

impl Payloads {
    fn base_seq(&self) -> u64 {
        self.base.as_ref().map_or(0, |it| it.header.meta.last_seq)
    }

    fn last_seq(&self) -> u64 {
        self.base_seq().max(self.staged.last_seq)
    }

    fn take_records(&mut self, mut chunk: &[u8], loader: &mut Loader) -> io::Result<()> {
        while !chunk.is_empty() {
            let (record, rest) = Record::decode(chunk).map_err(corrupt)?;
            match (record.row.payload(), record.payload) {
                (None, None) => {}
                (Some(omitted), None) => self.require(omitted)?,
                (Some(facts), Some(payload)) if facts.seq > self.last_seq() => {
                    facts.check(payload)?;
                    self.staged
                        .add(&self.shared.snapshots, facts.seq, payload)?;
                }
                (_, Some(_)) => bail_corrupt!("received a payload that was not requested"),
            }
            loader.row(record.row)?;
            chunk = rest;
        }
        self.staged.flush()
    }

    /// Fails unless this member has the payload. Its state lies between its checkpoint and the delta, so it has the row
    /// of every task that those two share.
    fn require(&mut self, omitted: PayloadFacts) -> io::Result<()> {
        let seq = omitted.seq;
        if seq > self.base_seq() {
            if self.staged.offset(seq).is_none() {
                bail_corrupt!("the payload of task {seq} was not received");
            }
        } else if self.shared.data().state.tables().payload(seq) != Some(omitted) {
            self.staged.ignores_base = true;
            bail_corrupt!("task {seq} differs from this member's copy; requesting all payloads");
        }
        Ok(())
    }

    /// Nothing that was staged is trusted after an error.
    fn start_over(&mut self) {
        let ignores_base = self.staged.ignores_base;
        self.staged.discard();
        self.staged.ignores_base = ignores_base;
    }
}

/// The payloads of a received state.
struct ReceivedPayloads<'a> {
    /// Those of this member's own checkpoint.
    older: Tiers,
    staged: &'a Staged,
}

impl PayloadSource for ReceivedPayloads<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        match self.staged.read(wanted)? {
            None => Tiers::payload(&self.older, wanted),
            found => checked(wanted, found),
        }
    }

    fn base(&self) -> Option<SnapshotHandle> {
        self.older.base()
    }

    fn spilled_files(&self) -> Vec<NewFile> {
        self.staged.files().to_vec()
    }

    fn spilled_offset(&self, seq: u64) -> io::Result<Option<u64>> {
        Ok(self.staged.offset(seq))
    }
}
