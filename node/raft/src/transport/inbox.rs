//! Receives snapshots into a `SnapshotSink`, one transfer at a time, keeping blocking work off the async threads.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, OwnedMutexGuard};

use storage::background::blocking;

/// Collects a snapshot in temporary files. All methods but `work_done` block.
pub trait SnapshotSink: Send + Sync + 'static {
    type Transfer: Send + 'static;
    /// A complete and verified snapshot.
    type Data: Send + 'static;

    /// Starts a transfer. Bytes of this snapshot that arrived earlier are kept, and those of other snapshots
    /// are deleted. Also returns the offset of the first chunk.
    fn begin(&self, id: &str, bytes: u64) -> io::Result<(Self::Transfer, u64)>;
    /// Starts the transfer of a delta. Also returns the last task whose payload it may leave out.
    fn begin_delta(&self) -> (Self::Transfer, u64);
    fn write(&self, transfer: &mut Self::Transfer, offset: u64, chunk: &[u8]) -> io::Result<()>;
    /// Fsyncs and verifies the snapshot. If it does not verify, no later transfer may continue from its
    /// bytes.
    fn finish(&self, transfer: Self::Transfer) -> io::Result<Self::Data>;
    /// A counter that grows while a snapshot is verified and installed, unless the disk hangs.
    fn work_done(&self) -> u64;
}

/// Allows one transfer at a time, up to the end of its install.
pub(super) type TransferLock = Arc<Mutex<()>>;

pub(super) struct IncomingSnapshot<K: SnapshotSink> {
    sink: Arc<K>,
    /// `None` only while the sink is using it.
    open: Option<(K::Transfer, OwnedMutexGuard<()>)>,
}

impl<K: SnapshotSink> IncomingSnapshot<K> {
    /// Also returns where the transfer resumes, as `begin` does.
    pub(super) async fn begin(
        sink: &Arc<K>,
        lock: OwnedMutexGuard<()>,
        begin: impl FnOnce(&K) -> io::Result<(K::Transfer, u64)> + Send + 'static,
    ) -> io::Result<(Self, u64)> {
        let sink = Arc::clone(sink);
        blocking(move || {
            let (transfer, resumes_at) = begin(&sink)?;
            let open = Some((transfer, lock));
            Ok((IncomingSnapshot { sink, open }, resumes_at))
        })
        .await
    }

    pub(super) async fn write(mut self, offset: u64, chunk: Bytes) -> io::Result<Self> {
        blocking(move || {
            let (mut transfer, lock) = self.take();
            self.sink.write(&mut transfer, offset, &chunk)?;
            self.open = Some((transfer, lock));
            Ok(self)
        })
        .await
    }

    pub(super) async fn finish(mut self) -> io::Result<(K::Data, OwnedMutexGuard<()>)> {
        blocking(move || {
            let (transfer, lock) = self.take();
            Ok((self.sink.finish(transfer)?, lock))
        })
        .await
    }

    fn take(&mut self) -> (K::Transfer, OwnedMutexGuard<()>) {
        self.open.take().expect("the transfer is open")
    }
}

impl<K: SnapshotSink> Drop for IncomingSnapshot<K> {
    /// An interrupted transfer may hold millions of rows.
    fn drop(&mut self) {
        if let Some((transfer, _lock)) = self.open.take() {
            drop(host::thread::spawn_blocking(move || drop(transfer)));
        }
    }
}
