//! Collects what happens during a run, for the progress lines and the report.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use derive_more::Display;
use hdrhistogram::Histogram;
use load::clients::latencies_us;

use crate::schedule::Fault;
use crate::verdict::growth::Sample;

/// What a run counts. The report lists each, so that one that never happened is visible.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    #[display("tasks compared")]
    Tasks,
    #[display("of these, in FIFO groups")]
    FifoTasks,
    #[display("task feature scenarios")]
    Scenarios,
    #[display("schedule ticks")]
    Ticks,
    #[display("transactions")]
    Transactions,
    #[display("watch events")]
    WatchEvents,
    #[display("writes under a lock")]
    LockedWrites,
    #[display("overload workloads")]
    Floods,
    #[display("of these, stopped by a quota")]
    QuotasReached,
    #[display("access rule changes")]
    AccessChanges,
    #[display("state hash comparisons")]
    HashComparisons,
    #[display("restore tests")]
    RestoreTests,
    #[display("of these, with log replay")]
    LogReplays,
    #[display("samples with spilled payloads")]
    Spills,
    #[display("stalls of healthy disks")]
    DiskStalls,
    #[display("of these, with a transfer")]
    StallTransfers,
}

impl Counter {
    pub const ALL: [Counter; 16] = [
        Counter::Tasks,
        Counter::FifoTasks,
        Counter::Scenarios,
        Counter::Ticks,
        Counter::Transactions,
        Counter::WatchEvents,
        Counter::LockedWrites,
        Counter::Floods,
        Counter::QuotasReached,
        Counter::AccessChanges,
        Counter::HashComparisons,
        Counter::RestoreTests,
        Counter::LogReplays,
        Counter::Spills,
        Counter::DiskStalls,
        Counter::StallTransfers,
    ];
}

/// A fault that was injected, from its start until the cluster had recovered.
#[derive(Clone, Copy, Debug)]
pub struct Injected {
    pub fault: Fault,
    pub from: Duration,
    pub to: Duration,
}

#[derive(Default)]
pub struct History {
    pub elapsed: Duration,
    pub counts: BTreeMap<Counter, u64>,
    pub samples: Vec<Sample>,
    pub faults: Vec<Injected>,
    /// Faults that this machine cannot inject, and why.
    pub unavailable: BTreeMap<Fault, String>,
}

pub struct Journal {
    started: Instant,
    pub history: RefCell<History>,
    /// Create latencies since the last sample.
    pub latencies_us: RefCell<Histogram<u64>>,
}

impl Journal {
    pub fn new() -> Journal {
        Journal {
            started: Instant::now(),
            history: RefCell::default(),
            latencies_us: RefCell::new(latencies_us()),
        }
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    pub fn count(&self, counter: Counter, by: u64) {
        *self.history.borrow_mut().counts.entry(counter).or_default() += by;
    }

    /// Prints a progress line.
    pub fn say(&self, text: &str) {
        eprintln!("{:>6}  {text}", clock(self.elapsed()));
    }

    pub fn finish(self) -> History {
        History {
            elapsed: self.elapsed(),
            ..self.history.into_inner()
        }
    }
}

impl History {
    pub fn count(&self, counter: Counter) -> u64 {
        self.counts.get(&counter).copied().unwrap_or(0)
    }
}

/// Formats minutes and seconds.
pub fn clock(time: Duration) -> String {
    format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60)
}
