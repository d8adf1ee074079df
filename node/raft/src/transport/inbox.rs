//! Receives snapshots into a `SnapshotSink`, one transfer at a time, keeping blocking work off the async threads.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, OwnedMutexGuard};

use storage::background::blocking;

/// Collects a snapshot in a temporary file. All methods block.
pub trait SnapshotSink: Send + Sync + 'static {
    /// A transfer in progress.
    type Arrival: Send + 'static;
    /// A complete and verified snapshot.
    type Data: Send + 'static;

    /// Starts a transfer. Bytes of this snapshot that arrived earlier are kept, and those of other snapshots
    /// are deleted.
    fn begin(&self, id: &str, bytes: u64) -> io::Result<Self::Arrival>;
    /// Returns the offset at which the next chunk must start.
    fn received(&self, arrival: &Self::Arrival) -> u64;
    fn write(&self, arrival: &mut Self::Arrival, offset: u64, chunk: &[u8]) -> io::Result<()>;
    /// Fsyncs and verifies the snapshot. If it does not verify, no later transfer may continue from its
    /// bytes.
    fn finish(&self, arrival: Self::Arrival) -> io::Result<Self::Data>;
}

/// Allows one transfer at a time. Other senders are rejected and retry later.
#[derive(Clone, Default)]
pub(super) struct Turn(Arc<Mutex<()>>);

pub(super) struct Arriving<K: SnapshotSink> {
    sink: Arc<K>,
    arrival: K::Arrival,
    _turn: OwnedMutexGuard<()>,
}

impl<K: SnapshotSink> Arriving<K> {
    pub(super) async fn begin(
        sink: &Arc<K>,
        turn: &Turn,
        id: String,
        bytes: u64,
    ) -> io::Result<Arriving<K>> {
        let turn = Arc::clone(&turn.0)
            .try_lock_owned()
            .map_err(|_| io::Error::other("a snapshot from another member is being received"))?;
        let sink = Arc::clone(sink);
        blocking(move || {
            let arrival = sink.begin(&id, bytes)?;
            Ok(Arriving {
                sink,
                arrival,
                _turn: turn,
            })
        })
        .await
    }

    pub(super) fn received(&self) -> u64 {
        self.sink.received(&self.arrival)
    }

    pub(super) async fn write(mut self, offset: u64, chunk: Bytes) -> io::Result<Arriving<K>> {
        blocking(move || {
            self.sink.write(&mut self.arrival, offset, &chunk)?;
            Ok(self)
        })
        .await
    }

    pub(super) async fn finish(self) -> io::Result<K::Data> {
        blocking(move || self.sink.finish(self.arrival)).await
    }
}
