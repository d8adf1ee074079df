//! An interval schedule and a cron schedule. They must keep ticking, and no tick may run twice.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use taskstore_api::v1;
use tokio::time::Instant;

use super::Workload;
use super::queue::Queue;
use crate::journal::Counter;
use crate::store::NAMESPACE;
use crate::verdict::Violation;
use crate::wait::STALL_LIMIT;

/// The name, cron expression and interval of each schedule.
const SCHEDULES: [(&str, &str, u64); 2] = [("interval", "", 1_000), ("cron", "* * * * *", 0)];
const RETENTION_MS: u64 = 60_000;
/// Ticks remembered per schedule.
const TICKS_MAX: usize = 1_000;

struct Ticks {
    /// The lease token of each completed task. Ids end with the time of the tick, so the first is the oldest.
    completed: BTreeMap<String, u64>,
    last: Instant,
}

pub async fn run(workload: Workload<'_>) -> Result<()> {
    let queue = Queue::new(workload.store, "ticks");
    let settings = v1::QueueSettings {
        retention_ms: RETENTION_MS,
        ..Default::default()
    };
    queue.set(settings).await?;
    let mut schedules: BTreeMap<String, Ticks> = BTreeMap::new();
    for (name, cron, every_ms) in SCHEDULES {
        let request = v1::SetScheduleRequest {
            namespace: NAMESPACE.into(),
            name: name.into(),
            queue: queue.name.clone(),
            cron: cron.into(),
            every_ms,
            task: Some(v1::NewTask {
                kind: name.into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        workload.store.call(request).await?;
        let (completed, last) = (BTreeMap::new(), Instant::now());
        schedules.insert(name.into(), Ticks { completed, last });
    }
    while workload.rest(Duration::from_millis(500)).await {
        for (task, lease) in queue.claim().await? {
            let token = lease.lease_token;
            if let Some(ticks) = schedules.get_mut(&task.kind)
                && queue.complete(lease).await?
            {
                ticks.record(task.id, token)?;
                workload.journal.count(Counter::Ticks, 1);
            }
        }
        for (name, ticks) in &schedules {
            let is_ticking = ticks.last.elapsed() < STALL_LIMIT + Duration::from_mins(1);
            ensure!(is_ticking, "the schedule {name} has stopped");
        }
    }
    Ok(())
}

impl Ticks {
    fn record(&mut self, id: String, token: u64) -> Result<(), Violation> {
        if let Some(earlier) = self.completed.insert(id.clone(), token) {
            let tokens = vec![earlier, token];
            return Err(Violation::SettledTwice { id, tokens });
        }
        if self.completed.len() > TICKS_MAX {
            self.completed.pop_first();
        }
        self.last = Instant::now();
        Ok(())
    }
}
