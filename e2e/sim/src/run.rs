//! Runs one seed in this OS process, and prints its `Outcome` as JSON.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::Duration;

use rustix::process::{Resource, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use sim_os::{Command, Machine, Process};

use crate::checks::history::History;
use crate::checks::{self, Invariant, Violation};
use crate::disk::crash_points::{self, Coverage};
use crate::timeline::{self, Milestone};
use crate::{crashes, drift, healing, large_store, lock, promises, scenario, sick_member};

/// A run is stuck if simulated time stands still for this much CPU time, or for this much real time without any.
const STUCK_AFTER: Duration = Duration::from_secs(20);
/// Ends a scenario that waits for something without a timeout.
const SIMULATED_MAX: Duration = Duration::from_hours(1);

static HISTORY: LazyLock<Mutex<History>> = LazyLock::new(Mutex::default);
static DIGESTS: Mutex<Vec<u64>> = Mutex::new(Vec::new());
pub static FAULTS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    pub simulated: Duration,
    pub cpu: Duration,
    pub faults: u64,
    pub reached: BTreeSet<Milestone>,
    pub steps: Coverage,
    /// One for each simulated second.
    pub digests: Vec<u64>,
    pub violation: Option<Violation>,
    pub timeline: Vec<String>,
}

pub fn history() -> MutexGuard<'static, History> {
    lock(&HISTORY)
}

pub fn run(seed: u64, is_verbose: bool) -> ! {
    timeline::init(is_verbose);
    // Killed processes leak their files.
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    let _ = setrlimit(Resource::Nofile, files);
    // With huge pages, every short-lived thread would clear megabytes.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        // A lock that `fail` needs may be held.
        let violation = Some(Invariant::NoCrash.broken(panic.to_string()));
        finish(violation, seconds_passed())
    }));
    storage::faults::plant(|_state, entry| {
        // Its dependency must stay out of the release binaries, which share this crate's features.
        #[cfg(feature = "simulation")]
        checks::reload::sample(_state);
        drift::apply(entry);
    });
    sim_os::boot(seed, || {
        let main = move || async move {
            tokio::task::spawn_local(record_digests());
            let result = match seed % 8 {
                0 => large_store::run().await,
                1 => healing::run(seed / 8).await,
                4 => sick_member::run(seed / 8).await,
                _ if seed % 32 == 30 => drift::run(seed / 32).await,
                _ if seed % 32 == 14 => promises::run(seed / 32).await,
                _ if seed % 16 == 10 => crashes::run(seed / 16).await,
                _ => scenario::run().await,
            };
            match result {
                Ok(()) => finish(checks::check(&history()).err(), sim_os::now()),
                Err(violation) => fail(violation),
            }
        };
        Command::new("sim", Machine::add(), Ipv4Addr::LOCALHOST.into(), main)
    });
    watch_progress()
}

/// Ends the run. An earlier violation in the history is reported instead, because it is the likely cause.
pub fn fail(mut violation: Violation) -> ! {
    let name = Process::current().name();
    if violation.invariant == Invariant::Agreement {
        violation.detail += &format!(" on {name}");
    }
    let earlier = checks::check(&history()).err();
    finish(earlier.or(Some(violation)), sim_os::now())
}

fn finish(violation: Option<Violation>, simulated: Duration) -> ! {
    let end = violation.as_ref().map(|it| it.at.unwrap_or(Duration::MAX));
    let outcome = Outcome {
        simulated,
        cpu: cpu_time(),
        faults: FAULTS.load(Ordering::Relaxed),
        reached: timeline::reached(),
        steps: crash_points::coverage(),
        digests: lock(&DIGESTS).clone(),
        timeline: end.map(timeline::until).unwrap_or_default(),
        violation,
    };
    println!("{}", serde_json::json!(outcome));
    std::process::exit(0)
}

async fn record_digests() {
    while seconds_passed() < SIMULATED_MAX {
        sim_os::sleep(Duration::from_secs(1)).await;
        lock(&DIGESTS).push(sim_os::digest());
    }
    fail(Invariant::Liveness.broken("the scenario did not end"))
}

fn seconds_passed() -> Duration {
    Duration::from_secs(lock(&DIGESTS).len() as u64)
}

/// Reports a livelock or a deadlock. It goes by CPU time, so a busy machine does not trigger it.
fn watch_progress() -> ! {
    let (mut passed, mut cpu_then) = (seconds_passed(), cpu_time());
    loop {
        let cpu_before = cpu_time();
        std::thread::sleep(STUCK_AFTER);
        let is_idle = cpu_time() - cpu_before < Duration::from_millis(1);
        if seconds_passed() > passed {
            (passed, cpu_then) = (seconds_passed(), cpu_time());
        } else if is_idle || cpu_time() - cpu_then > STUCK_AFTER {
            let kind = if is_idle { "deadlock" } else { "livelock" };
            finish(Some(Invariant::Liveness.broken(kind)), passed);
        }
    }
}

fn cpu_time() -> Duration {
    let used = clock_gettime(ClockId::ProcessCPUTime);
    used.try_into().unwrap_or_default()
}
