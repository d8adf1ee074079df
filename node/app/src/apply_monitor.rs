//! Watches apply: times each entry, names it during a replay or if it is slow, and tells the liveness probe whether it
//! uses CPU.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus_client::metrics::histogram::Histogram;
use tokio::time::{Instant, sleep};

use crate::termination_log::{TerminationLog, entry_name};
use member::config::Config;
use service::metrics::Metrics;
use settings::entry_name::EntryName;
use storage::identity::Lineage;
use storage::shared_state::ApplyObserver;

/// Far below the probe's timeout, and above the kernel's clock tick.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// Half of Prometheus's default scrape timeout.
const SLOW_AFTER: Duration = Duration::from_secs(5);

pub struct ApplyMonitor {
    seconds: Histogram,
    lineage: Lineage,
    current: Mutex<Current>,
}

struct Current {
    applying: Option<Applying>,
    /// `None` once the member has caught up, which saves two system calls per entry.
    termination_log: Option<TerminationLog>,
}

#[derive(Clone, Copy)]
struct Applying {
    index: u64,
    began: Instant,
    thread: u32,
}

impl ApplyMonitor {
    pub fn new(config: &Config, metrics: &Metrics) -> Arc<ApplyMonitor> {
        Arc::new(ApplyMonitor {
            seconds: metrics.apply_seconds.clone(),
            lineage: config.member.lineage(),
            current: Mutex::new(Current {
                applying: None,
                termination_log: Some(TerminationLog::open(config)),
            }),
        })
    }

    pub fn end_replay(&self) {
        if let Some(log) = self.current().termination_log.take() {
            log.clear();
        }
    }

    /// Waits until an applying thread has used CPU. One that is deadlocked or waits for its disk uses none.
    pub async fn uses_cpu(self: Arc<Self>) {
        let mut before = None;
        loop {
            sleep(SAMPLE_INTERVAL).await;
            let Some(Applying { thread, .. }) = self.current().applying else {
                continue;
            };
            let ticks = host::os::thread_cpu_ticks(thread);
            if before.is_some_and(|(same, earlier)| same == thread && earlier < ticks) {
                return;
            }
            before = Some((thread, ticks));
        }
    }

    /// Waits until an entry is slow, and returns it with its age.
    pub async fn slow_entry(self: Arc<Self>) -> (EntryName, Duration) {
        loop {
            let applying = self.current().applying;
            match applying.map(|it| (it.index, it.began.elapsed())) {
                Some((index, age)) if age >= SLOW_AFTER => {
                    return (entry_name(&self.lineage, index), age);
                }
                _ => sleep(SAMPLE_INTERVAL).await,
            }
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApplyObserver for ApplyMonitor {
    fn applying(&self, index: u64, began: Instant) {
        let (mut current, thread) = (self.current(), host::os::thread_id());
        current.applying = Some(Applying {
            index,
            began,
            thread,
        });
        if let Some(log) = &current.termination_log {
            log.name(&self.lineage, index);
        }
    }

    fn applied(&self, took: Duration) {
        self.seconds.observe(took.as_secs_f64());
    }

    fn idle(&self) {
        let mut current = self.current();
        current.applying = None;
        if let Some(log) = &current.termination_log {
            log.clear();
        }
    }
}
