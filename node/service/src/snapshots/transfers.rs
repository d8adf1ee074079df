//! Takes a checkpoint before a snapshot transfer, if that saves far more bytes than it writes.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::{SnapshotRequest, take};
use limits::scaled;
use raft::consensus::Consensus;
use raft::transport::checkpoints::{Request, Side};
use raft::transport::peers::Peers;
use state::State;
use storage::log_store::LogStore;
use storage::shared_state::SharedState;

const SAVED_BYTES_MIN: u64 = scaled(8 << 20) as u64;
/// A checkpoint writes all rows, and reads them back.
const SAVED_PER_ROW_BYTE_MIN: u64 = 4;

pub struct Transfers {
    pub consensus: Consensus,
    pub store: Arc<SharedState>,
    pub log: LogStore,
    pub peers: Arc<Peers>,
    pub job: mpsc::WeakSender<SnapshotRequest>,
}

impl Transfers {
    pub async fn serve(self, mut requests: mpsc::Receiver<Request>) {
        while let Some(Request { side, mut taken }) = requests.recv().await {
            let index = tokio::select! {
                index = self.checkpoint(side) => index,
                () = taken.closed() => None,
            };
            if let Some(index) = index {
                let _ = taken.send(index);
            }
        }
    }

    async fn checkpoint(&self, side: Side) -> Option<u64> {
        if side == Side::Receiver && self.is_worth_it(side, u64::MAX) {
            self.finish_replay().await;
        }
        if !self.is_worth_it(side, self.store.read(State::payload_bytes)) {
            return None;
        }
        let snapshot = take(&self.job.upgrade()?).await.ok()?;
        Some(snapshot.position().index)
    }

    fn is_worth_it(&self, side: Side, payload_bytes: u64) -> bool {
        let (next, row_bytes, payload_bytes_then) = match self.store.snapshots().newest() {
            Some(it) => (
                it.position().index + 1,
                it.next_bytes(),
                it.header.payload_bytes,
            ),
            None => (0, 0, 0),
        };
        let logged = self.log.bytes_from(next);
        let saved = match side {
            Side::Sender => logged.saturating_sub(payload_bytes.saturating_sub(payload_bytes_then)),
            Side::Receiver => logged.min(payload_bytes),
        };
        saved > SAVED_BYTES_MIN.max(SAVED_PER_ROW_BYTE_MIN * row_bytes)
    }

    /// A restarted member applies its log only after a heartbeat has said that it is committed.
    async fn finish_replay(&self) {
        self.peers.wait_for_heartbeat().await;
        let mut metrics = self.consensus.watch_metrics();
        loop {
            let now = metrics.current();
            if now.last_applied >= now.local_committed || !metrics.changed().await {
                return;
            }
        }
    }
}
