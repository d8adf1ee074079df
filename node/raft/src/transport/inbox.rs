//! Receives snapshots into a `SnapshotSink`, one transfer at a time, keeping blocking work off the async threads.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, OwnedMutexGuard};

use storage::background::blocking;

/// Collects a snapshot in a temporary file. All methods block.
pub trait SnapshotSink: Send + Sync + 'static {
    type Transfer: Send + 'static;
    /// A complete and verified snapshot.
    type Data: Send + 'static;

    /// Starts a transfer. Bytes of this snapshot that arrived earlier are kept, and those of other snapshots
    /// are deleted.
    fn begin(&self, id: &str, bytes: u64) -> io::Result<Self::Transfer>;
    /// Returns the offset at which the next chunk must start.
    fn received(&self, transfer: &Self::Transfer) -> u64;
    fn write(&self, transfer: &mut Self::Transfer, offset: u64, chunk: &[u8]) -> io::Result<()>;
    /// Fsyncs and verifies the snapshot. If it does not verify, no later transfer may continue from its
    /// bytes.
    fn finish(&self, transfer: Self::Transfer) -> io::Result<Self::Data>;
}

/// Allows one transfer at a time. Other senders are rejected and retry later.
#[derive(Clone, Default)]
pub(super) struct TransferLock(Arc<Mutex<()>>);

pub(super) struct IncomingSnapshot<K: SnapshotSink> {
    sink: Arc<K>,
    transfer: K::Transfer,
    _lock: OwnedMutexGuard<()>,
}

impl<K: SnapshotSink> IncomingSnapshot<K> {
    pub(super) async fn begin(
        sink: &Arc<K>,
        lock: &TransferLock,
        id: String,
        bytes: u64,
    ) -> io::Result<Self> {
        let lock = Arc::clone(&lock.0)
            .try_lock_owned()
            .map_err(|_| io::Error::other("a snapshot from another member is being received"))?;
        let sink = Arc::clone(sink);
        blocking(move || {
            let transfer = sink.begin(&id, bytes)?;
            Ok(IncomingSnapshot {
                sink,
                transfer,
                _lock: lock,
            })
        })
        .await
    }

    pub(super) fn received(&self) -> u64 {
        self.sink.received(&self.transfer)
    }

    pub(super) async fn write(mut self, offset: u64, chunk: Bytes) -> io::Result<Self> {
        blocking(move || {
            self.sink.write(&mut self.transfer, offset, &chunk)?;
            Ok(self)
        })
        .await
    }

    pub(super) async fn finish(self) -> io::Result<K::Data> {
        blocking(move || self.sink.finish(self.transfer)).await
    }
}
