//! Measures the memory of the maximum number of schedules, and the time to set them and to tick them all at once. Run
//! it on an idle machine:
//!
//! `cargo run --release -p taskstore-bench --example schedule_memory`

use std::time::Instant;

use limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, SCHEDULES_MAX};
use prost::Message;
use service::schedules::tick_of;
use state::State;
use state::commands::{Command, Entry, Outcome, ScheduleChange, SetSchedule};
use state::data::PayloadEffect;
use state::model::{Level, Limits, LogPosition, Name};
use taskstore_api::v1;

/// Midnight of some day in 2026, in milliseconds since 1970.
const MIDNIGHT_MS: u64 = 1_790_035_200_000;

struct Bench {
    state: State,
    index: u64,
    wall_time_ms: u64,
}

impl Bench {
    fn apply(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        self.index += 1;
        let entry = Entry {
            lease_time_ms: self.index,
            wall_time_ms: self.wall_time_ms,
            commands,
        };
        let mut effects: Vec<PayloadEffect> = Vec::new();
        let outcomes = self
            .state
            .apply(LogPosition::new(1, self.index), entry, &mut effects);
        outcomes.expect("a known level")
    }
}

fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").expect("Linux");
    let pages = statm.split(' ').nth(1).expect("resident pages");
    pages.parse::<u64>().expect("a number") * 4096
}

fn main() {
    let mut bench = Bench {
        state: State::with_limits(Limits::default()),
        index: 0,
        wall_time_ms: MIDNIGHT_MS - 1,
    };
    bench.apply(vec![Command::SetLevel(Level(3))]);
    let name = |text: &str| Name::parse(text).expect("a valid name");
    let (before, began) = (resident_bytes(), Instant::now());
    for number in 0..SCHEDULES_MAX {
        let schedule = v1::Schedule {
            queue: "reports".into(),
            cron: "0 0 * * *".into(),
            time_zone: "Europe/London".into(),
            task: Some(v1::NewTask {
                kind: "report".into(),
                payload: format!(r#"{{"customer": {number}}}"#).into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let set = SetSchedule {
            namespace: name("shop"),
            name: name(&format!("report-{number}")),
            definition: schedule.encode_to_vec().into(),
            next_ms: MIDNIGHT_MS,
        };
        bench.apply(vec![Command::Schedule(ScheduleChange::Set(set))]);
    }
    let bytes = (resident_bytes() - before) / SCHEDULES_MAX as u64;
    println!(
        "{SCHEDULES_MAX} schedules take {bytes} bytes of memory each, set in {:?}",
        began.elapsed()
    );

    bench.wall_time_ms = MIDNIGHT_MS;
    let (began, mut entries) = (Instant::now(), 0);
    loop {
        let (count, bytes) = (BATCH_ITEMS_MAX, BATCH_BYTES_MAX);
        let due = bench.state.due_schedules(MIDNIGHT_MS, count, bytes);
        if due.is_empty() {
            break;
        }
        let ticks = due.into_iter();
        let ticks = ticks.map(|(namespace, row)| tick_of(namespace, &row, MIDNIGHT_MS));
        let ticks = ScheduleChange::TickAll(ticks.collect());
        bench.apply(vec![Command::Schedule(ticks)]);
        entries += 1;
    }
    assert_eq!(bench.state.task_rows(), SCHEDULES_MAX as u64);
    println!(
        "all tick at once in {entries} entries and {:?}",
        began.elapsed()
    );
}
