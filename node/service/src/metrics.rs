//! A member's Prometheus metrics. Label cardinality is bounded: labels are operations, error reasons, task states,
//! peers and a limited number of queue names.

mod peers;
mod queue_times;
mod queues;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge as AnyGauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use taskstore_proto::v1::{ListedNamespace, ListedQueue};

pub use self::peers::PeerProgress;
use self::queue_times::Histograms;
use self::queues::Queues;
use crate::fast_map::FastMap;
use crate::lock::lock;
use state::model::{Evicted, Evictions, QueueTimes, Resource};

pub type Gauge = AnyGauge<u64, AtomicU64>;

type Labels<const N: usize, V = &'static str> = [(&'static str, V); N];

/// Where a static text is, and its length. Cheaper to hash than the text.
type Address = (usize, usize);

fn latency() -> Histogram {
    // 250 µs to 65 s, the longest wait of a claim.
    Histogram::new(exponential_buckets(0.000_25, 2.0, 19))
}

macro_rules! gauges {
    ($($(#[$doc:meta])* $field:ident: $name:literal, $help:literal;)*) => {
        /// Gauges that other modules set, either on change or at scrape time.
        #[derive(Debug, Default)]
        pub struct Gauges {
            $(pub $field: Gauge,)*
        }

        impl Gauges {
            fn register(&self, registry: &mut Registry) {
                $(registry.register($name, $help, self.$field.clone());)*
            }
        }
    };
}

gauges! {
    queues: "queues", "Number of queues";
    oldest_available: "oldest_available_seconds", "Age of the oldest available task in any queue";
    payload_bytes: "payload_bytes", "Payload bytes of unfinished tasks, on disk or buffered";
    damaged_payloads: "damaged_payloads", "Payloads that are damaged on this member's disk and not repaired yet";
    records: "records", "Number of key-value records";
    record_bytes: "record_bytes", "Total size of record keys and values";
    waiters: "waiters", "Long polls waiting on this member, including claims";
    proposals_waiting: "proposals_waiting", "Commands queued for the next Raft entry";
    forwards: "forwards_in_flight", "In-flight client requests forwarded to the leader";
    connections: "connections", "Open client connections";
    ready: "ready", "1 once this member has caught up after starting";
    term: "raft_term", "Raft term";
    leader: "raft_leader_id", "Member id of the leader, 0 when none is known";
    leads: "raft_leads", "1 if this member is the leader";
    last_log_index: "raft_last_log_index", "Index of the last entry in the log";
    committed_index: "raft_committed_index", "Index of the last committed entry";
    applied_index: "raft_applied_index", "Index of the last applied entry";
    slow_entry_index: "slow_entry_index", "Index of the entry that this member has been applying for over 5 s; 0 if there is none";
    slow_entry_age: "slow_entry_seconds", "How long it has been applying that entry";
    snapshot_index: "raft_snapshot_index", "Index of the newest snapshot";
    log_bytes: "log_bytes", "Size of the log on disk, including preallocated segments";
    log_live_bytes: "log_live_bytes", "Size of the log entries that have not been purged";
    log_shipped_index: "log_shipped_index", "Index of the last entry shipped to the bucket; 0 if this member is not shipping";
    log_unshipped_ms: "log_unshipped_milliseconds", "Log shipping lag (the current RPO) by the store's clock; until the bucket responds, the whole log counts as unshipped";
    resident_bytes: "resident_bytes", "Resident memory of the process";
    memory_limit_bytes: "memory_limit_bytes", "Memory limit of this member; 0 if it has none";
    memory_budget_bytes: "memory_budget_bytes", "Memory that tasks, records and schedules may use, including history";
    storage_budget_bytes: "storage_budget_bytes", "Storage that they may use, including payloads";
    memory_data_bytes: "memory_data_bytes", "Memory charged for tasks, records and schedules, including history";
    memory_full: "memory_full", "1 while a namespace is at its memory limit, and so rejects creates";
    disk_high_water: "disk_high_water", "1 while this member's disk is nearly full";
    disk_stalled: "disk_stalled", "1 from when a call to this member's disk has taken 2 s, until 30 s after it returns";
    clock_jump_ignored_ms: "clock_step_refused_milliseconds", "Size of the forward jump of the system clock that this member is ignoring";
    feature_level: "feature_level", "Active feature level of the cluster";
    legacy_steps: "legacy_workflow_steps", "Unfinished steps of workflows that were created before feature level 11, and keep their old rules";
    sealed: "sealed", "1 once a standby has taken over from this store";
    awaits_check: "awaiting_successor_check", "1 while this member must check for a successor before it can serve as the leader";
    standby_lag: "standby_lag_seconds", "Age of the last entry that this standby has applied; 0 on other members";
    standby_applied_index: "standby_applied_index", "Index of the last entry that this standby has applied; 0 on other members";
}

macro_rules! metrics {
    ($($vis:vis $field:ident: $type:ty = $new:expr, $name:literal, $help:literal;)*) => {
        pub struct Metrics {
            registry: Registry,
            queues: Queues,
            queue_times: Histograms,
            scrape: Mutex<()>,
            /// The series of each operation and code. A lookup in their families would cost several times as much.
            request_series: Mutex<FastMap<[Address; 2], (Counter, Histogram)>>,
            pub gauges: Gauges,
            $($vis $field: $type,)*
        }

        impl Default for Metrics {
            fn default() -> Metrics {
                let mut metrics = Metrics {
                    registry: Registry::with_prefix("taskstore"),
                    queues: Queues::default(),
                    queue_times: Histograms::default(),
                    scrape: Mutex::default(),
                    request_series: Mutex::default(),
                    gauges: Gauges::default(),
                    $($field: $new,)*
                };
                let registry = &mut metrics.registry;
                $(registry.register($name, $help, metrics.$field.clone());)*
                registry.register_collector(Box::new(metrics.queues.clone()));
                registry.register_collector(Box::new(metrics.queue_times.clone()));
                metrics.gauges.register(registry);
                metrics
            }
        }
    };
}

metrics! {
    requests: Family<Labels<2>, Counter> = Family::default(), "requests", "Completed requests by operation and code";
    request_seconds: Family<Labels<1>, Histogram, fn() -> Histogram> = Family::new_with_constructor(latency), "request_seconds", "Request latency, including long polling";
    admin_requests: Family<Labels<1, String>, Counter> = Family::default(), "admin_requests", "Admin API requests by method";
    tasks: Family<Labels<1>, Gauge> = Family::default(), "tasks", "Tasks by state, including retained finished tasks";
    standby_blocked: Family<Labels<1, String>, Gauge> = Family::default(), "standby_blocked", "1 for the reason why this standby cannot follow or be promoted";
    namespace_used: Family<Labels<2, String>, Gauge> = Family::default(), "namespace_used_bytes", "What a namespace uses, excluding history; leader only";
    namespace_limit: Family<Labels<2, String>, Gauge> = Family::default(), "namespace_limit_bytes", "A namespace's quota, or its share of the budget if that is less; leader only";
    peer_lag: Family<Labels<1, String>, Gauge> = Family::default(), "peer_lag_milliseconds", "Age of the oldest committed entry that a peer has not flushed or applied; leader only";
    peer_state: Family<Labels<2, String>, Gauge> = Family::default(), "peer_catch_up", "1 for the state of a lagging peer: progressing, throttling, too_slow or blocked; leader only";
    peer_round: Family<Labels<1, String>, Gauge> = Family::default(), "peer_snapshot_round", "Snapshots that a peer has needed since it fell behind; leader only";
    peer_remaining: Family<Labels<1, String>, Gauge> = Family::default(), "peer_snapshot_remaining_bytes", "What a peer has yet to receive of its current snapshot; leader only";
    peer_sent: Family<Labels<1, String>, Counter> = Family::default(), "peer_snapshot_sent_bytes", "Snapshot data sent to a peer; leader only";
    evicted: Family<Labels<1>, Counter> = Family::default(), "evicted", "History that the store has deleted, and progress that it has dropped, for lack of space";
    pub entry_commands: Histogram = Histogram::new(exponential_buckets(1.0, 2.0, 11)), "entry_commands", "Commands per Raft entry";
    pub commit_seconds: Histogram = latency(), "commit_seconds", "Latency from proposal to apply";
    pub apply_seconds: Histogram = latency(), "apply_seconds", "Time to apply one Raft entry to the state";
    pub log_flush_seconds: Histogram = latency(), "log_flush_seconds", "Latency of one log write and fdatasync";
    pub log_torn_frames: Counter = Counter::default(), "log_torn_frames", "Torn, unacknowledged log frames truncated at startup";
    pub payloads_repaired: Counter = Counter::default(), "payloads_repaired", "Damaged payloads that this member has repaired";
    pub payloads_lost: Counter = Counter::default(), "payloads_lost", "Tasks that this member has dead-lettered as the leader, because no member had their payloads intact";
    pub snapshots: Counter = Counter::default(), "snapshots", "Snapshots taken";
    pub heartbeats_missed: Counter = Counter::default(), "heartbeats_missed", "Late or missed heartbeats from a leader that remained the leader";
    pub connections_refused: Counter = Counter::default(), "connections_refused", "Client connections closed before their first request";
}

impl Metrics {
    /// Records a client request. To bound cardinality, `operation` must be a known operation, and `code` must be `OK`
    /// or an error reason.
    pub fn record_request(&self, operation: &'static str, code: &'static str, took: Duration) {
        let key = [operation, code].map(|text| (text.as_ptr().addr(), text.len()));
        let mut series = lock(&self.request_series);
        let (count, seconds) = series.entry(key).or_insert_with(|| {
            let count = self
                .requests
                .get_or_create(&[("operation", operation), ("code", code)]);
            let seconds = self
                .request_seconds
                .get_or_create(&[("operation", operation)]);
            (count.clone(), seconds.clone())
        });
        count.inc();
        seconds.observe(took.as_secs_f64());
    }

    /// Records an admin request. To bound cardinality, `method` must be a method of the admin service.
    pub fn record_admin_request(&self, method: String) {
        self.admin_requests
            .get_or_create(&[("method", method)])
            .inc();
    }

    /// `state` is a task state in lower case.
    pub fn set_tasks(&self, state: &'static str, tasks: u64) {
        self.tasks.get_or_create(&[("state", state)]).set(tasks);
    }

    /// `reason` is a `StandbyBlocker` in lower case.
    pub fn set_standby_blocked(&self, reason: Option<String>) {
        self.standby_blocked.clear();
        if let Some(reason) = reason {
            let labels = [("reason", reason)];
            self.standby_blocked.get_or_create(&labels).set(1);
        }
    }

    /// Sets the queues that have their own series. Only the leader reports any, so that sums over members do not count
    /// a queue several times.
    pub fn set_queues(&self, queues: Vec<ListedQueue>, times: impl Fn(&ListedQueue) -> QueueTimes) {
        self.queue_times
            .set(queues.iter().map(|it| (it.clone(), times(it))).collect());
        self.queues.set(queues);
    }

    /// Sets the namespaces that have their own series.
    pub fn set_namespaces(&self, namespaces: &[ListedNamespace]) {
        // A scrape must not see the families while they are empty.
        let _scrape = lock(&self.scrape);
        self.namespace_used.clear();
        self.namespace_limit.clear();
        for listed in namespaces {
            for (resource, usage) in Resource::ALL
                .into_iter()
                .zip([&listed.memory, &listed.storage])
            {
                let Some(usage) = usage else { continue };
                let labels = [
                    ("queue_namespace", listed.namespace.clone()),
                    ("resource", resource.to_string()),
                ];
                self.namespace_used
                    .get_or_create(&labels)
                    .set(usage.used_bytes);
                self.namespace_limit
                    .get_or_create(&labels)
                    .set(usage.limit_bytes);
            }
        }
    }

    pub fn set_evicted(&self, counts: Evictions) {
        for (what, count) in Evicted::ALL.into_iter().zip(counts) {
            let counter = self.evicted.get_or_create(&[("what", what.as_str())]);
            counter.inner().store(count, Ordering::Relaxed);
        }
    }

    /// Encodes all metrics in the OpenMetrics text format.
    pub fn text(&self) -> String {
        let (mut out, _scrape) = (String::new(), lock(&self.scrape));
        text::encode(&mut out, &self.registry).expect("writing to a String cannot fail");
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exposition_has_operation_code_and_state_labels() {
        let metrics = Metrics::default();
        metrics.record_request("create", "OK", Duration::from_millis(3));
        metrics.record_request("create", "QUOTA", Duration::from_millis(3));
        metrics.set_tasks("available", 7);
        metrics.gauges.applied_index.set(41);
        metrics.entry_commands.observe(12.0);
        let text = metrics.text();
        for line in [
            r#"taskstore_requests_total{operation="create",code="OK"} 1"#,
            r#"taskstore_requests_total{operation="create",code="QUOTA"} 1"#,
            r#"taskstore_request_seconds_count{operation="create"} 2"#,
            r#"taskstore_tasks{state="available"} 7"#,
            "taskstore_raft_applied_index 41",
            "taskstore_entry_commands_count 1",
        ] {
            assert!(
                text.lines().any(|found| found == line),
                "{line} is missing in\n{text}"
            );
        }
    }

    /// An alert or panel on a metric that is not exported would silently stay empty.
    #[test]
    fn alerts_and_dashboard_use_only_exported_metrics() {
        let metrics = Metrics::default();
        metrics.record_request("create", "OK", Duration::from_millis(3));
        metrics.set_tasks("available", 7);
        metrics.set_standby_blocked(Some("unreadable".into()));
        metrics.set_queues(
            vec![ListedQueue {
                max_length: 1,
                max_bytes: 1,
                ..ListedQueue::default()
            }],
            |_| QueueTimes::default(),
        );
        metrics.set_evicted(Evictions::default());
        metrics.set_namespaces(&[ListedNamespace {
            memory: Some(Default::default()),
            ..ListedNamespace::default()
        }]);
        let exported = metrics.text();
        let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/taskstore");
        for (file, min) in [
            ("templates/store-alerts.yaml", 10),
            ("dashboards/stores.json", 15),
        ] {
            let text = std::fs::read_to_string(format!("{chart}/{file}")).expect("it exists");
            let words = text.split(|letter: char| letter != '_' && !letter.is_ascii_lowercase());
            let used = words.filter(|word| word.starts_with("taskstore_"));
            let used: Vec<&str> = used
                .filter(|word| {
                    *word != "taskstore_dev_cluster" && !word.starts_with("taskstore_operator_")
                })
                .collect();
            assert!(used.len() >= min, "{file} asks for {} metrics", used.len());
            for name in used {
                let family = name.trim_end_matches("_total").trim_end_matches("_bucket");
                assert!(
                    exported.contains(&format!("# TYPE {family} ")),
                    "{name} in {file}"
                );
            }
        }
    }
}
