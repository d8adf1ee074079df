//! Lets the transport read the state machine's snapshots and store received ones.

use std::io;
use std::sync::Arc;

use super::transport::inbox::SnapshotSink;
use super::transport::snapshot::{Preparation, SnapshotSource};
use storage::shared_state::SharedState;
use storage::snapshot::{SnapshotHandle, SnapshotReceiver};

impl SnapshotSource for SnapshotHandle {
    fn id(&self) -> String {
        self.id.clone()
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        SnapshotHandle::read_at(self, offset, length)
    }

    fn preparation(&self) -> Option<Preparation> {
        let checkpoint = self.is_checkpoint().then(|| self.clone())?;
        Some(Box::new(move || Ok(Arc::new(checkpoint.export()?))))
    }
}

impl SnapshotSink for SharedState {
    type Transfer = SnapshotReceiver;
    type Data = SnapshotHandle;

    fn begin(&self, id: &str, bytes: u64) -> io::Result<SnapshotReceiver> {
        SnapshotReceiver::begin(self.snapshots(), id, bytes)
    }

    fn received(&self, transfer: &SnapshotReceiver) -> u64 {
        transfer.received()
    }

    fn write(&self, transfer: &mut SnapshotReceiver, offset: u64, chunk: &[u8]) -> io::Result<()> {
        transfer.write(offset, chunk)
    }

    fn finish(&self, transfer: SnapshotReceiver) -> io::Result<SnapshotHandle> {
        transfer.finish(self.snapshots())
    }
}
