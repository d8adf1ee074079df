//! Measures the memory of a task, including its index entries, and the speed of apply. Run it on an idle machine:
//!
//! `cargo run --release -p taskstore-bench --example task_memory -- pending`, or `grouped`, `scheduled`, `completed`,
//! `speed`, `queues`. Each needs its own process, so that no measurement reuses memory that another one freed.

use std::time::Duration;

use bytes::Bytes;
use state::State;
use state::commands::{
    Claim, Command, ConfigureQueue, Entry, Lease, Outcome, SettingsChange, Settle, SettleAction,
};
use state::format::Tables;
use state::model::{CreateTasks, Creation, Encoded, Level, Limits, LogPosition, Name};
use taskstore_api::v1;

/// Some day in 2026.
const START_MS: u64 = 1_790_000_000_000;
const ROWS: u64 = 1_000_000;
const BATCH: u64 = 100;
/// Fair-queuing groups, one per tenant.
const GROUPS: u64 = 10_000;

fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").expect("Linux");
    let pages = statm.split(' ').nth(1).expect("resident pages");
    pages.parse::<u64>().expect("a number") * 4096
}

/// Returns this thread's CPU time, which is less sensitive to other load than wall-clock time.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let nanos = stat.split(' ').next().expect("CPU time");
    Duration::from_nanos(nanos.parse().expect("a number"))
}

/// Returns a UUIDv7 for this number: the time comes first, the rest is scattered.
fn uuid(n: u64) -> String {
    let ms = START_MS + n / BATCH;
    let scattered = (n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!(
        "{:08x}-{:04x}-7{:03x}-{:04x}-{:012x}",
        ms >> 16,
        ms & 0xffff,
        scattered >> 52,
        0x8000 | (scattered >> 36) & 0x3fff,
        scattered.wrapping_mul(scattered | 1) & 0xffff_ffff_ffff,
    )
}

fn name(text: &str) -> Name {
    Name::parse(text).expect("a valid name")
}

#[derive(Default)]
struct Bench {
    state: State,
    index: u64,
    wall_time_ms: u64,
    /// Entries between two copies of the tables. Each copy is kept until the next one.
    copy_every: Option<u64>,
    copy: Tables,
    /// Batches go round-robin to this many queues; 0 means one.
    queues: u64,
}

impl Bench {
    fn apply(&mut self, command: Command, spent: &mut Duration) -> Outcome {
        self.index += 1;
        self.wall_time_ms = START_MS + self.index;
        let at = LogPosition::new(1, self.index);
        let entry = Entry {
            lease_time_ms: self.index,
            wall_time_ms: self.wall_time_ms,
            commands: vec![command],
        };
        let mut effects = Vec::new();
        let before = cpu_time();
        if self
            .copy_every
            .is_some_and(|every| self.index.is_multiple_of(every))
        {
            self.copy = self.state.tables().clone();
        }
        let outcomes = self.state.apply(at, entry, &mut effects);
        *spent += cpu_time() - before;
        outcomes.expect("a known level").remove(0)
    }

    fn queue(&self, batch: u64) -> Name {
        name(&format!("q{}", batch % self.queues.max(1)))
    }

    /// Gives every queue limits that are checked on each claim but never reached.
    fn limit_queues(&mut self) {
        let unmeasured = &mut Duration::default();
        self.apply(Command::SetLevel(Level::LATEST), unmeasured);
        for number in 0..self.queues {
            let rules = v1::QueueRules {
                running_max: 1_000,
                starts_max: 1_000_000,
                ..Default::default()
            };
            let set = ConfigureQueue {
                namespace: name("ns"),
                queue: self.queue(number),
                change: SettingsChange::Settings(Encoded(rules)),
            };
            self.apply(Command::ConfigureQueue(set), unmeasured);
        }
    }

    fn create(&mut self, not_before_ms: u64, groups: u64, spent: &mut Duration) {
        let payload = Bytes::from_static(&[7; 1024]);
        for first in (0..ROWS).step_by(BATCH as usize) {
            let tasks = (first..first + BATCH)
                .map(|n| {
                    let group = n.checked_rem(groups);
                    Creation::new(v1::NewTask {
                        id: uuid(n),
                        kind: "mail".into(),
                        content_type: "text/plain".into(),
                        priority: 5,
                        not_before_ms: not_before_ms + if not_before_ms > 0 { n } else { 0 },
                        lease_ms: 3_600_000,
                        attempts_max: 3,
                        payload: payload.clone(),
                        group: group.map_or_else(String::new, |n| format!("customer-{n}")),
                        ..Default::default()
                    })
                })
                .collect();
            let create = CreateTasks {
                namespace: name("ns"),
                queue: self.queue(first / BATCH),
                tasks,
            };
            let outcome = self.apply(Command::CreateTasks(create), spent);
            let Outcome::Created(created) = outcome else {
                panic!("{outcome:?}")
            };
            assert!(created.iter().all(|one| one.is_ok()));
        }
    }

    fn claim_and_complete(&mut self, claims: &mut Duration, settles: &mut Duration) {
        for round in 0..ROWS / BATCH {
            let claim = Claim {
                namespace: name("ns"),
                queues: vec![self.queue(round)],
                tasks_max: BATCH as u32,
                bytes_max: 1 << 20,
                lease_ms: 0,
                claim_id: format!("c{round}"),
                worker: "w".into(),
            };
            let outcome = self.apply(Command::Claim(claim), claims);
            let Outcome::Claimed(claimed) = outcome else {
                panic!("{outcome:?}")
            };
            assert_eq!(claimed.len() as u64, BATCH);
            let settled = claimed.into_iter().map(|one| Settle {
                lease: Lease {
                    namespace: name("ns"),
                    id: one.task.id,
                    token: one.token,
                },
                action: SettleAction::Complete {
                    result: Bytes::new(),
                },
            });
            let settle = Command::Settle(settled.collect());
            let outcome = self.apply(settle, settles);
            let Outcome::Settled(settled) = outcome else {
                panic!("{outcome:?}")
            };
            assert!(settled.iter().all(|one| one.is_ok()));
        }
    }
}

fn bench() -> Bench {
    let bounds = Limits {
        payloads_bytes_max: u64::MAX,
        ..Limits::default()
    };
    Bench {
        state: State::with_limits(bounds),
        ..Bench::default()
    }
}

fn report(what: &str, bench: &Bench, before: u64) {
    assert_eq!(bench.state.task_rows(), ROWS);
    let bytes = resident_bytes() - before;
    println!("{what}: {} bytes per task", bytes / ROWS);
}

fn main() {
    let (before, mut bench, mut spent) = (resident_bytes(), bench(), Duration::default());
    let what = std::env::args().nth(1).unwrap_or_default();
    match what.as_str() {
        "pending" => bench.create(0, 0, &mut spent),
        "grouped" => bench.create(0, GROUPS, &mut spent),
        "scheduled" => bench.create(START_MS + 86_400_000, 0, &mut spent),
        "completed" => {
            bench.create(0, 0, &mut spent);
            bench.claim_and_complete(&mut Duration::default(), &mut spent);
        }
        "speed" => return speed(),
        "queues" => return queues(),
        _ => panic!("pending, grouped, scheduled, completed, speed or queues"),
    }
    report(&what, &bench, before);
}

/// Measures with and without copies of the tables. While a copy exists, every change has to copy a part of the
/// maps.
fn speed() {
    for copy_every in [None, Some(100)] {
        let mut rates = [Vec::new(), Vec::new(), Vec::new()];
        for _ in 0..3 {
            let mut spent = [Duration::ZERO; 3];
            let [create, claim, complete] = &mut spent;
            let mut bench = Bench {
                copy_every,
                ..bench()
            };
            bench.create(0, 0, create);
            bench.claim_and_complete(claim, complete);
            for (rates, spent) in rates.iter_mut().zip(spent) {
                rates.push((ROWS as f64 / spent.as_secs_f64()) as u64);
            }
        }
        let [create, claim, complete] = rates.map(|mut rates| {
            rates.sort();
            rates[1]
        });
        println!(
            "a copy every {copy_every:?} entries: {create} creates/s, {claim} claims/s, {complete} completes/s"
        );
    }
}

/// Measures whether a task costs more when the same tasks are spread over more queues with limits.
fn queues() {
    for queues in [1, 1_000, 10_000] {
        let (mut bench, mut spent) = (Bench { queues, ..bench() }, [Duration::ZERO; 3]);
        let [create, claim, complete] = &mut spent;
        bench.limit_queues();
        bench.create(0, 0, create);
        bench.claim_and_complete(claim, complete);
        let each = spent.iter().sum::<Duration>() / ROWS as u32;
        println!("{queues} queues: {each:.1?} to create, claim and complete a task");
    }
}
