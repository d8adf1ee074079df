//! Shows in the bucket that the store is alive, and reports a successor found there.

use std::time::Duration;

use taskstore_proto::v1::LogShipped;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::shared_client::SharedClient;
use crate::target::Target;
use backup::heartbeat;
use backup::standby::liveness::{HEARTBEAT_INTERVAL, successor};
use backup::standby::markers::Successors;
use storage::identity::Identity;

/// A failure is reported once a retry after this long has failed too.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Never backs off: a store that misses four heartbeats looks lost.
pub(super) async fn run(
    client: SharedClient,
    identity: Identity,
    target: Target,
    shipped: watch::Sender<LogShipped>,
) {
    let (mut successors, mut reported, mut has_failed) = (Successors::new(), None, false);
    loop {
        let began = Instant::now();
        let beat = async {
            let archive = client.archive(&target, &identity).await?;
            // The index never falls, or a new shipper would erase the evidence of lost segments.
            let before = match reported {
                Some(index) => index,
                None => heartbeat::shipped(&archive).await.unwrap_or(0),
            };
            let own = shipped.borrow().shipped_to.map_or(0, |it| it.index);
            let written = heartbeat::write(&archive, *reported.insert(before.max(own))).await;
            // A store that cannot write is the most likely to have a successor.
            let found = successor(&archive, &mut successors).await.map(|found| {
                let found = found.unwrap_or_default();
                shipped.send_if_modified(|it| {
                    std::mem::replace(&mut it.successor, found) != it.successor
                });
            });
            written.and(found)
        };
        let problem = match timeout(HEARTBEAT_INTERVAL, beat).await {
            Ok(done) => done.err().map(|error| error.to_string()),
            Err(_) => Some("the bucket did not respond".into()),
        };
        let had_failed = std::mem::replace(&mut has_failed, problem.is_some());
        if let Some(problem) = &problem {
            tracing::warn!(problem, "the heartbeat failed");
            client.reset();
        }
        // The text differs between failures, and each change would be written to status.
        shipped.send_if_modified(|it| {
            let problem = problem.filter(|_| had_failed).unwrap_or_default();
            let is_news = problem.is_empty() != it.heartbeat_problem.is_empty();
            if is_news {
                it.heartbeat_problem = problem;
            }
            is_news
        });
        sleep_until(
            began
                + if has_failed && !had_failed {
                    RETRY_PAUSE
                } else {
                    HEARTBEAT_INTERVAL
                },
        )
        .await;
    }
}
