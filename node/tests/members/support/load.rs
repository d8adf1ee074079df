//! A load that continues through a takeover, and checks that nothing was lost.

use std::sync::Arc;
use std::time::Duration;

use load::echo::{Echo, check_finished};
use load::queue::Queue;
use load::work::{Pace, Work};
use tokio::time::timeout;

use super::{Cluster, TIMEOUT, connect};

/// A claim whose response is lost in a kill delays the drain by this much.
const LEASE_MS: u64 = 5_000;

/// Producers and workers that know the addresses of the given clusters.
pub struct Load {
    work: Work,
    queue: Queue,
}

impl Load {
    pub fn start(namespace: &str, clusters: &[&Cluster]) -> Load {
        let queue = || Queue {
            client: connect(clusters).with_deadline(3 * TIMEOUT),
            namespace: namespace.into(),
            name: format!("load-{}", clusters[0].id),
        };
        let pace = Pace {
            producer_rest: Duration::from_millis(150),
            worker_rest: Duration::from_millis(50),
            claim_tasks: 10,
            backlog: usize::MAX,
        };
        let job = Arc::new(Echo::new(LEASE_MS));
        let work = Work::start(job, pace, vec![queue(), queue()], vec![queue(), queue()]);
        Load {
            work,
            queue: queue(),
        }
    }

    pub async fn advance(&mut self) {
        let advanced = self.work.advance(10, TIMEOUT).await;
        advanced.unwrap_or_else(|error| panic!("{}: {error:#}", self.queue.namespace));
    }

    /// Checks that the serving store has every acknowledged task, and that each was completed once.
    pub async fn finish(mut self) {
        self.advance().await;
        let finished = timeout(TIMEOUT, self.work.finish()).await;
        finished.expect("no task is lost").unwrap();
        let checked = check_finished(&self.work.ledger, &self.queue).await;
        checked.unwrap();
    }
}
