//! Shows in the bucket that the store is alive, and reports a successor found there.

use taskstore_proto::v1::LogShipped;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::target::Target;
use backup::heartbeat;
use backup::standby::liveness::{HEARTBEAT_INTERVAL, beat};
use backup::standby::markers::Successors;
use storage::identity::Identity;

/// Never backs off: a store that misses four heartbeats looks lost.
pub(super) async fn run(identity: Identity, target: Target, shipped: watch::Sender<LogShipped>) {
    let (mut successors, mut reported) = (Successors::new(), None);
    loop {
        let next = Instant::now() + HEARTBEAT_INTERVAL;
        let beat = async {
            let archive = target.archive(&identity).await?;
            // The index never falls, or a new shipper would erase the evidence of lost segments.
            let before = match reported {
                Some(index) => index,
                None => heartbeat::shipped(&archive).await.unwrap_or(0),
            };
            let own = shipped.borrow().shipped_to.map_or(0, |it| it.index);
            beat(&archive, *reported.insert(before.max(own)), &mut successors).await
        };
        match timeout_at(next, beat).await {
            Ok(Ok(successor)) => {
                let successor = successor.unwrap_or_default();
                shipped.send_if_modified(|it| {
                    std::mem::replace(&mut it.successor, successor) != it.successor
                });
            }
            Ok(Err(error)) => tracing::warn!(%error, "cannot write the heartbeat"),
            Err(_) => tracing::warn!("writing the heartbeat timed out"),
        }
        sleep_until(next).await;
    }
}
