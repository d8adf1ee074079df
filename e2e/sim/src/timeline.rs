//! What happened in a run: the simulator's own events, the product's logs, and the rare events that were reached.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::sync::Mutex;
use std::time::Duration;

use crds::MemberId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sim_os::Process;
use tracing::field::Field;
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::checks::history::Entry;
use crate::checks::quorum;
use crate::run::{fail, history};
use crate::{drift, lock};

/// The product's log lines in a timeline: the last ones before the violation.
const LOG_LINES: usize = 30;

static LINES: Mutex<Vec<Line>> = Mutex::new(Vec::new());
static REACHED: Mutex<BTreeSet<Milestone>> = Mutex::new(BTreeSet::new());

struct Line {
    at: Duration,
    is_log: bool,
    text: String,
}

/// Events that a search must reach, or else its faults are too weak.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
pub enum Milestone {
    TornFrame,
    SnapshotReceived,
    CaughtUpInRounds,
    PayloadFileLinked,
    SpilledFileAdopted,
    OlderCheckpointReleased,
    NoSpace,
    LogFull,
    LogGrown,
    RejectedByBudget,
    RejectedByQuota,
    RejectedWithoutQuorum,
    Evicted,
    ChangeBeforeFirstCommit,
    Scaled,
    Replaced,
    OutageReported,
    HungDiskNamed,
    EvictionRejected,
    Resized,
    VolumeExpanded,
    GrownByReplacement,
    WorkflowResumed,
    OrderRefunded,
    ResultSpared,
    StoppedStepSpared,
    WorkflowCancelledByFilter,
    GroupThrottled,
    GroupPaused,
    DeadLetterCompleted,
    TransactionBlocked,
    StaleHolderFenced,
    WatchCompacted,
    TicksMissed,
    Deduplicated,
    LogGap,
    LogPruned,
    Restored,
    RestoredInPlace,
    LosslessTakeover,
    LossyTakeover,
    Split,
    Recovered,
    RecoveryStalled,
    BucketRepaired,
    Superseded,
    ScaleInWithoutQuorum,
}

pub fn reach(milestone: Milestone) {
    lock(&REACHED).insert(milestone);
}

pub fn reached() -> BTreeSet<Milestone> {
    lock(&REACHED).clone()
}

/// Adds a line to the timeline.
macro_rules! say {
    ($($text:tt)+) => { tracing::info!(target: "sim", $($text)+) };
}
pub(crate) use say;

/// The simulator's events up to this time, and the last log lines without their repetitions.
pub fn until(end: Duration) -> Vec<String> {
    let (lines, mut logs) = (lock(&LINES), BTreeSet::new());
    let shown = lines.iter().rev().filter(|line| {
        let without_time = line
            .text
            .trim_start()
            .split_once(' ')
            .map(|it| it.1.to_owned());
        line.at <= end && (!line.is_log || logs.len() < LOG_LINES && logs.insert(without_time))
    });
    let mut shown = Vec::from_iter(shown.map(|line| line.text.clone()));
    shown.reverse();
    shown
}

/// With `is_verbose`, every line also goes to stderr, and `RUST_LOG` selects them.
pub fn init(is_verbose: bool) {
    let wanted = std::env::var("RUST_LOG").ok().filter(|_| is_verbose);
    let wanted = wanted.unwrap_or_else(|| format!("info,{}", raft::QUIET));
    let traces = [
        storage::APPLIED,
        storage::VOTERS,
        storage::LOG_FULL,
        raft::LEADING,
        raft::SETTING_VOTERS,
    ]
    .join("=trace,");
    let filter = EnvFilter::new(format!("{wanted},sim=info,{traces}=trace"));
    let recorder = Recorder { is_verbose };
    tracing_subscriber::registry()
        .with(filter)
        .with(recorder)
        .init();
}

struct Recorder {
    is_verbose: bool,
}

impl<S: Subscriber> Layer<S> for Recorder {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let target = event.metadata().target();
        // sled's own threads belong to no process.
        let Some(process) = Process::try_current() else {
            return;
        };
        match target {
            storage::APPLIED => return applied(event, process),
            storage::VOTERS => return voters(event),
            storage::LOG_FULL => return reach(Milestone::LogFull),
            raft::LEADING => return leading(event),
            raft::SETTING_VOTERS => return setting_voters(event, &process.name()),
            _ => {}
        }
        let (at, is_log) = (sim_os::now(), target != "sim");
        let mut text = format!("{:9.3} {:<12}", at.as_secs_f64(), process.name());
        if is_log {
            let _ = write!(text, " {}", event.metadata().level());
        }
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(text, " {value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        if self.is_verbose {
            eprintln!("{text}");
        }
        lock(&LINES).push(Line { at, is_log, text });
    }
}

fn applied(event: &Event<'_>, process: Process) {
    let [
        incarnation,
        index,
        term,
        revision,
        hash,
        wall_time_ms,
        evicted_tasks,
    ] = numbers(event);
    if evicted_tasks > 0 {
        reach(Milestone::Evicted);
        history().evicted(incarnation as u16, evicted_tasks as usize);
    }
    let (term, revision) = (term as u64, revision as u64);
    let entry = Entry {
        term,
        revision,
        hash,
        wall_time_ms: wall_time_ms as u64,
    };
    sim_os::note((index, hash));
    if let Some(applied_by) = &mut history().applied_by {
        applied_by.insert(process.name().to_string(), revision);
    }
    let agreed = history().applied((incarnation as u16, index as u64), entry, sim_os::now());
    if !drift::is_planted() {
        agreed.unwrap_or_else(|violation| fail(violation));
    }
}

fn voters(event: &Event<'_>) {
    let [incarnation, index] = numbers(event);
    let (applied, history) = ((index as u64, list(event)), &mut *history());
    let newest = history.voters.entry(incarnation as u16).or_default();
    if applied > *newest {
        *newest = applied;
    }
}

fn leading(event: &Event<'_>) {
    let [member, term, membership_term] = numbers(event).map(|it| it as u64);
    let checked = history().leading(MemberId(member), term, membership_term);
    checked.unwrap_or_else(|violation| fail(violation));
}

fn setting_voters(event: &Event<'_>, pod: &str) {
    let site = pod.split('-').next().unwrap_or_default();
    let checked = quorum::check_voters(&history(), site, &list(event), sim_os::now());
    checked.unwrap_or_else(|violation| fail(violation));
}

/// Parses the event's last field.
fn list<T: DeserializeOwned>(event: &Event<'_>) -> Vec<T> {
    let mut last = String::new();
    event.record(&mut |_: &Field, value: &dyn fmt::Debug| last = format!("{value:?}"));
    serde_json::from_str(&last).expect("a list of ids")
}

fn numbers<const COUNT: usize>(event: &Event<'_>) -> [u128; COUNT] {
    let mut numbers = Numbers(Vec::new());
    event.record(&mut numbers);
    numbers.0.try_into().expect("the event's fields are known")
}

struct Numbers(Vec<u128>);

impl tracing::field::Visit for Numbers {
    fn record_u64(&mut self, _: &Field, value: u64) {
        self.0.push(value.into());
    }

    fn record_u128(&mut self, _: &Field, value: u128) {
        self.0.push(value);
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}
