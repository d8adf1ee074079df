//! Lets the transport read the state machine's snapshots and store received ones.

use std::io;

use super::transport::inbox::SnapshotSink;
use super::transport::snapshot::{SnapshotData, SnapshotSource};
use limits::SNAPSHOT_CHUNK_BYTES;
use storage::shared_state::{DeltaReceiver, SharedState};
use storage::snapshot::{SnapshotHandle, SnapshotReceiver};

impl SnapshotData for SnapshotHandle {
    fn has_deltas(&self) -> bool {
        SnapshotHandle::has_deltas(self)
    }

    fn into_source(self, after_seq: Option<u64>) -> io::Result<SnapshotSource> {
        let Some(after_seq) = after_seq else {
            let export = self.export()?;
            return Ok(SnapshotSource {
                id: export.id.clone(),
                bytes: export.bytes,
                read_at: Box::new(move |offset| export.read_at(offset, SNAPSHOT_CHUNK_BYTES)),
            });
        };
        let mut delta = self.delta(after_seq)?;
        Ok(SnapshotSource {
            id: String::new(),
            bytes: delta.bytes,
            read_at: Box::new(move |_| delta.read(SNAPSHOT_CHUNK_BYTES)),
        })
    }
}

pub enum Transfer {
    Whole(SnapshotReceiver),
    Delta(Box<DeltaReceiver>),
}

impl SnapshotSink for SharedState {
    type Transfer = Transfer;
    type Data = SnapshotHandle;

    fn begin(&self, id: &str, bytes: u64) -> io::Result<(Transfer, u64)> {
        let receiver = SnapshotReceiver::begin(self.snapshots(), id, bytes)?;
        let offset = receiver.received();
        Ok((Transfer::Whole(receiver), offset))
    }

    fn begin_delta(&self) -> (Transfer, u64) {
        let receiver = DeltaReceiver::begin(self);
        let last_seq = receiver.last_seq();
        (Transfer::Delta(Box::new(receiver)), last_seq)
    }

    fn write(&self, transfer: &mut Transfer, offset: u64, chunk: &[u8]) -> io::Result<()> {
        match transfer {
            Transfer::Whole(receiver) => receiver.write(offset, chunk),
            Transfer::Delta(receiver) => receiver.write(chunk),
        }
    }

    fn finish(&self, transfer: Transfer) -> io::Result<SnapshotHandle> {
        match transfer {
            Transfer::Whole(receiver) => receiver.finish(self.snapshots()),
            Transfer::Delta(receiver) => receiver.finish(),
        }
    }

    fn work_done(&self) -> u64 {
        self.watchdog().bulk_calls_ended()
    }
}
