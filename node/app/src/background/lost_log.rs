//! Detects log loss: the leader refers to an entry that this member acknowledged but no longer has. That happens if the
//! disk dropped fsynced writes or the volume was replaced by an older copy. Local checks cannot detect it, because the
//! remaining log is intact.
//!
//! Such a member must not vote again, because it could elect a leader that lacks the lost entries. It records the loss
//! on its volume and never starts Raft again.

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use raft::transport::peers::PeerEvent;

/// Resolves to the index of a lost entry. Never resolves while the log is intact.
pub async fn detected(mut events: Receiver<PeerEvent>) -> u64 {
    loop {
        match events.recv().await {
            Ok(PeerEvent::LogLost { index }) => return index,
            // If a lagging receiver misses the event, the leader triggers it again.
            Ok(PeerEvent::PeerDown(_)) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}
