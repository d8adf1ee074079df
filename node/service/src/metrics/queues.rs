//! Per-queue metrics, for at most `QUEUES_MEASURED_MAX` queues to bound cardinality.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use taskstore_proto::v1::ListedQueue;

/// The queues of the last scan.
#[derive(Debug, Clone, Default)]
pub struct Queues(Arc<Mutex<Vec<ListedQueue>>>);

impl Queues {
    pub fn set(&self, queues: Vec<ListedQueue>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = queues;
    }
}

/// The labels of a queue. Prometheus already uses `namespace` for the pod's namespace.
pub(super) fn named(view: &ListedQueue) -> [(&str, &str); 2] {
    [
        ("queue_namespace", view.namespace.as_str()),
        ("queue", view.queue.as_str()),
    ]
}

/// Reads a gauge from a queue. `None` omits the series.
type Reading = fn(&ListedQueue) -> Option<u64>;

const GAUGES: [(&str, &str, Reading); 5] = [
    (
        "queue_no_worker",
        "1 if a queue has available tasks but no worker; leader only",
        |queue| Some(queue.no_worker.into()),
    ),
    (
        "queue_oldest_available_seconds",
        "Age of a queue's oldest task that is waiting for a worker; leader only",
        |queue| Some(queue.stats?.oldest_available_ms / 1_000),
    ),
    (
        "queue_unfinished_bytes",
        "Payload size of a queue's unfinished tasks; leader only",
        |queue| Some(queue.stats?.unfinished_bytes),
    ),
    (
        "queue_max_length",
        "A queue's limit on unfinished tasks, if it has one; leader only",
        |queue| Some(queue.max_length).filter(|limit| *limit > 0),
    ),
    (
        "queue_max_bytes",
        "A queue's limit on the payload size of unfinished tasks, if it has one; leader only",
        |queue| Some(queue.max_bytes).filter(|limit| *limit > 0),
    ),
];

impl Collector for Queues {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if queues.is_empty() {
            return Ok(());
        }
        let help = "Unfinished tasks of a queue by state; leader only";
        let mut tasks = encoder.encode_descriptor("queue_tasks", help, None, MetricType::Gauge)?;
        for view in queues.iter() {
            let [namespace, queue] = named(view);
            let stats = view.stats.unwrap_or_default();
            for (state, count) in [
                ("scheduled", stats.scheduled),
                ("available", stats.available),
                ("running", stats.running),
                ("retryable", stats.retryable),
                ("pending", stats.pending),
            ] {
                let labels = [namespace, queue, ("state", state)];
                ConstGauge::new(count).encode(tasks.encode_family(&labels)?)?;
            }
        }
        for (name, help, value) in GAUGES {
            let mut gauge = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for view in queues.iter() {
                if let Some(value) = value(view) {
                    ConstGauge::new(value).encode(gauge.encode_family(&named(view))?)?;
                }
            }
        }
        let help = "Task lifecycle events of a queue; leader only";
        let mut events =
            encoder.encode_descriptor("queue_events", help, None, MetricType::Counter)?;
        for view in queues.iter() {
            let [namespace, queue] = named(view);
            let stats = view.stats.unwrap_or_default();
            for (event, count) in [
                ("created", stats.created_total),
                ("completed", stats.completed_total),
                ("failed", stats.failed_total),
                ("abandoned", stats.lease_expirations_total),
                ("discarded", stats.discarded_total),
            ] {
                let labels = [namespace, queue, ("event", event)];
                ConstCounter::new(count).encode(events.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::metrics::Metrics;
    use taskstore_proto::v1::QueueStatsResponse;

    use super::*;

    #[test]
    fn a_queue_has_its_depth_its_age_and_its_counters() {
        let metrics = Metrics::default();
        let stats = QueueStatsResponse {
            available: 7,
            oldest_available_ms: 61_999,
            failed_total: 3,
            unfinished_bytes: 70,
            ..QueueStatsResponse::default()
        };
        metrics.set_queues(
            vec![ListedQueue {
                namespace: "shop".into(),
                queue: "mail".into(),
                stats: Some(stats),
                max_length: 10,
                ..ListedQueue::default()
            }],
            |_| {
                let mut times = state::model::QueueTimes::default();
                [1_000, 1_001, 86_400_000]
                    .into_iter()
                    .for_each(|ms| times.waits.record(ms));
                times
            },
        );
        let text = metrics.text();
        let of_mail = r#"queue_namespace="shop",queue="mail""#;
        for line in [
            format!(r#"taskstore_queue_tasks{{{of_mail},state="available"}} 7"#),
            format!("taskstore_queue_oldest_available_seconds{{{of_mail}}} 61"),
            format!(r#"taskstore_queue_events_total{{{of_mail},event="failed"}} 3"#),
            format!("taskstore_queue_unfinished_bytes{{{of_mail}}} 70"),
            format!("taskstore_queue_max_length{{{of_mail}}} 10"),
            format!(r#"taskstore_queue_wait_seconds_bucket{{le="1.0",{of_mail}}} 1"#),
            format!(r#"taskstore_queue_wait_seconds_bucket{{le="5.0",{of_mail}}} 2"#),
            format!(r#"taskstore_queue_wait_seconds_bucket{{le="+Inf",{of_mail}}} 3"#),
            format!("taskstore_queue_run_seconds_count{{{of_mail}}} 0"),
        ] {
            assert!(text.lines().any(|found| found == line), "{line}:\n{text}");
        }
        let series = text.lines().filter(|line| line.contains(of_mail));
        assert_eq!(series.count(), 42, "a limit that is not set has no series");
        metrics.set_queues(Vec::new(), |_| Default::default());
        assert!(!metrics.text().contains("taskstore_queue_"));
    }
}
