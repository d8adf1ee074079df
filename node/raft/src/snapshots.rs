//! Lets the transport read the state machine's snapshots and store received ones.

use std::io;
use std::sync::Arc;

use super::transport::inbox::SnapshotSink;
use super::transport::snapshot::{SnapshotData, SnapshotSource};
use storage::shared_state::SharedState;
use storage::snapshot::{Export, SnapshotHandle, SnapshotReceiver};

impl SnapshotData for SnapshotHandle {
    fn to_source(&self) -> io::Result<Arc<dyn SnapshotSource>> {
        Ok(Arc::new(self.export()?))
    }
}

impl SnapshotSource for Export {
    fn id(&self) -> String {
        self.id.clone()
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        Export::read_at(self, offset, length)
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
