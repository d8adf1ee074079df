//! A few minutes of queue statistics, so that the web UI can draw charts without Prometheus. Every member samples its
//! own state, so the history survives a failover.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, Weak};
use std::time::Duration;

use taskstore_proto::v1::{ListedQueue, QueueSample, QueueStatsResponse};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::clock::now_ms;
use crate::lock::lock;
use limits::{QUEUES_MEASURED_MAX, QUEUES_SAMPLES_MAX};
use raft::transport::wire::MemberReport;
use state::query::QueueScan;
use storage::shared_state::SharedState;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(15);

/// Queue counters by namespace and queue name.
type Counters = HashMap<(String, String), QueueStatsResponse>;

struct Sample {
    at: Instant,
    counters: Counters,
    /// Whether every queue was sampled, so that a missing one did not exist yet.
    is_complete: bool,
}

/// The samples, oldest first.
#[derive(Default)]
pub struct RecentStats(Mutex<VecDeque<Sample>>);

impl RecentStats {
    pub fn fill(&self, queues: &mut [ListedQueue]) {
        let kept = lock(&self.0);
        for queue in queues {
            let key = (queue.namespace.clone(), queue.queue.clone());
            let samples = kept.iter().filter_map(|sample| {
                // Without this zero baseline, a new queue's first tasks would be missing from its rates.
                let absent = sample.is_complete.then(QueueStatsResponse::default);
                let stats = sample.counters.get(&key).copied().or(absent)?;
                Some(QueueSample {
                    ago_ms: sample.at.elapsed().as_millis() as u64,
                    available: stats.available,
                    created_total: stats.created_total,
                    completed_total: stats.completed_total,
                    failed_total: stats.failed_total,
                    retryable: stats.retryable,
                })
            });
            queue.recent = samples.collect();
        }
    }

    fn add(&self, queues: Vec<ListedQueue>, is_complete: bool) {
        let queues = queues.into_iter();
        let counters = queues.filter_map(|one| Some(((one.namespace, one.queue), one.stats?)));
        let mut kept = lock(&self.0);
        if kept.len() == QUEUES_SAMPLES_MAX {
            kept.pop_front();
        }
        kept.push_back(Sample {
            at: Instant::now(),
            counters: counters.collect(),
            is_complete,
        });
    }
}

/// Samples until the service is dropped.
pub async fn run(
    recent: Weak<RecentStats>,
    state: Weak<SharedState>,
    mut own_report: watch::Receiver<MemberReport>,
) {
    // Counters from before the member has caught up would show the log replay as a burst of tasks.
    if own_report.wait_for(|facts| facts.ready).await.is_err() {
        return;
    }
    while let (Some(recent), Some(state)) = (recent.upgrade(), state.upgrade()) {
        // Scanning many queues takes long enough to stall requests on this thread.
        let scanned = host::thread::spawn_blocking(move || scan_queues(&state));
        if let Ok((scan, queues)) = scanned.await {
            recent.add(queues, scan.queues() <= QUEUES_MEASURED_MAX as u64);
        }
        drop(recent);
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Scans all queues, and returns the totals and the queues selected for per-queue metrics.
pub fn scan_queues(state: &SharedState) -> (QueueScan, Vec<ListedQueue>) {
    let (mut scan, now_ms) = (QueueScan::default(), now_ms());
    while state.read(|state| state.scan_queues(&mut scan, now_ms)) {}
    let chosen = scan.choose(QUEUES_MEASURED_MAX);
    let queues = state.read(|state| {
        let listed = chosen.iter().map(|id| state.listed_queue(*id, now_ms));
        listed.flatten().collect()
    });
    (scan, queues)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(queue: &str, available: u64) -> ListedQueue {
        let stats = QueueStatsResponse {
            available,
            ..QueueStatsResponse::default()
        };
        ListedQueue {
            namespace: "ns".into(),
            queue: queue.into(),
            stats: Some(stats),
            ..ListedQueue::default()
        }
    }

    #[test]
    fn only_the_newest_samples_of_sampled_queues_are_kept() {
        let recent = RecentStats::default();
        let more = 3;
        for available in 0..(QUEUES_SAMPLES_MAX + more) as u64 {
            recent.add(vec![view("mail", available)], false);
        }
        let mut queues = [view("quiet", 0), view("mail", 0)];
        recent.fill(&mut queues);
        let kept = queues.map(|queue| queue.recent);
        assert!(kept[0].is_empty(), "nothing was noted of it");
        assert_eq!(kept[1].len(), QUEUES_SAMPLES_MAX);
        assert_eq!(kept[1][0].available, more as u64, "the oldest comes first");
        assert!(kept[1][0].ago_ms >= kept[1][1].ago_ms);
    }

    #[test]
    fn a_new_queue_starts_from_zero() {
        let recent = RecentStats::default();
        recent.add(Vec::new(), true);
        recent.add(vec![view("mail", 40)], true);
        let mut queues = [view("mail", 40)];
        recent.fill(&mut queues);
        let available = queues[0].recent.iter().map(|sample| sample.available);
        assert_eq!(available.collect::<Vec<_>>(), [0, 40]);
    }
}
