//! Keeps a store within its members' memory limits and volumes. All members hold the same data, so without this they
//! would be OOM-killed together, and again at each restart.
//!
//! Each member derives its own budgets, and the leader replicates the lowest ones. Apply then rejects and evicts by
//! those alone, and never sees a measurement (I2).

mod budgets;
mod report;

use std::sync::Weak;
use std::time::Duration;

use futures::future::join;
use tokio::time::sleep;

use self::report::Reporter;
use crate::leader::Leader;
use crate::lock::lock;
use crate::metrics::Metrics;
use crate::resources::Resources;

/// Kubernetes can resize a running container and its volume.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the service is dropped. If `measure` fails, the previous measurement stays.
pub(crate) async fn run(
    leader: Weak<Leader>,
    metrics: &Metrics,
    mut measure: impl FnMut() -> Option<Resources>,
) {
    let monitor = async {
        let mut reporter = Reporter::default();
        while let Some(leader) = leader.upgrade() {
            if let Some(resources) = measure() {
                *lock(&leader.capacity.resources) = Some(resources);
            }
            let status = reporter.report(&leader, metrics).await;
            *lock(&leader.capacity.status) = status;
            drop(leader);
            sleep(MEASURE_INTERVAL).await;
        }
    };
    join(monitor, budgets::run(&leader)).await;
}
