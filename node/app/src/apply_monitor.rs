//! Watches apply: times each entry, names it during a replay, and tells the liveness probe whether it uses CPU.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus_client::metrics::histogram::Histogram;

use crate::termination_log::TerminationLog;
use member::config::Config;
use service::metrics::Metrics;
use storage::shared_state::ApplyObserver;

/// Far below the probe's timeout, and above the kernel's clock tick.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const NO_THREAD: u32 = 0;

pub struct ApplyMonitor {
    seconds: Histogram,
    /// The thread that is applying.
    thread: AtomicU32,
    /// `None` once the member has caught up, which saves two system calls per entry.
    termination_log: Mutex<Option<TerminationLog>>,
}

impl ApplyMonitor {
    pub fn new(config: &Config, metrics: &Metrics) -> Arc<ApplyMonitor> {
        let log = TerminationLog::open(config.termination_log.as_deref(), config.member.lineage());
        Arc::new(ApplyMonitor {
            seconds: metrics.apply_seconds.clone(),
            thread: AtomicU32::new(NO_THREAD),
            termination_log: Mutex::new(Some(log)),
        })
    }

    pub fn end_replay(&self) {
        if let Some(log) = self.termination_log().take() {
            log.clear();
        }
    }

    /// Waits until an applying thread has used CPU. One that is deadlocked or waits for its disk uses none.
    pub async fn uses_cpu(self: Arc<Self>) {
        let mut before = None;
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let thread = self.thread.load(Relaxed);
            if thread == NO_THREAD {
                continue;
            }
            let ticks = host::os::thread_cpu_ticks(thread);
            if before.is_some_and(|(same, earlier)| same == thread && earlier < ticks) {
                return;
            }
            before = Some((thread, ticks));
        }
    }

    fn termination_log(&self) -> MutexGuard<'_, Option<TerminationLog>> {
        (self.termination_log.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApplyObserver for ApplyMonitor {
    fn applying(&self, index: u64) {
        self.thread.store(host::os::thread_id(), Relaxed);
        if let Some(log) = &*self.termination_log() {
            log.name(index);
        }
    }

    fn applied(&self, took: Duration) {
        self.seconds.observe(took.as_secs_f64());
    }

    fn idle(&self) {
        self.thread.store(NO_THREAD, Relaxed);
        if let Some(log) = &*self.termination_log() {
            log.clear();
        }
    }
}
