//! Notices that this member's log went back: the leader names an entry that the member had acknowledged and no
//! longer has. That happens if a disk forgot what it had promised, or if the volume was replaced by an older copy.
//! The member's own checks find nothing, because what is left of the log is whole.
//!
//! Such a member must not vote again, because it might elect a leader without the lost entries. It stamps the
//! loss on its volume and never starts Raft again.

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use raft::transport::peers::PeerEvent;

/// Returns the index of a lost entry. Never returns for a member whose log is whole.
pub async fn noticed(mut events: Receiver<PeerEvent>) -> u64 {
    loop {
        match events.recv().await {
            Ok(PeerEvent::LogLost { index }) => return index,
            // If the receiver has lagged and missed the event, the leader causes it again.
            Ok(PeerEvent::PeerDown(_)) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}
