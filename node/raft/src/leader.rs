//! Tracks the leader by its heartbeats. The engine reports the last leader until there is a new one, so without a
//! quorum it would report a dead leader forever.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::transport::peers::Peers;
use storage::types::MemberId;

/// Watches the leader whose heartbeat was accepted within `silence`. The watch ends when `peers` is dropped.
pub fn heard(peers: &Arc<Peers>, silence: Duration) -> watch::Receiver<Option<MemberId>> {
    let mut led_by = peers.led_by();
    let (sender, heard) = watch::channel(None);
    tokio::spawn(async move {
        loop {
            let leader = match timeout(silence, led_by.changed()).await {
                Ok(Ok(())) => *led_by.borrow_and_update(),
                Ok(Err(_)) => return,
                Err(_) => None,
            };
            sender.send_if_modified(|known| std::mem::replace(known, leader) != leader);
        }
    });
    heard
}
