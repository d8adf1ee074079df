//! During a rolling upgrade, every release must apply an entry identically until the feature level is raised.
//!
//! `level-N.log` holds thousands of random commands at feature level N, preceded by some at the level below. It was
//! recorded with the first release of that level, and every later release must reach the same hash after each entry.

use super::*;
use crate::commands::TaskFilter;
use crate::model::{Level, TaskState};
use crate::testing::random::{Choices, Generator, Topic, Topics};

mod coverage;
mod script;

/// One logged entry: its bytes, and half of the state hash after it.
type Recorded = (Vec<u8>, u64);

/// Small enough that the random commands reach every limit.
fn limits() -> Limits {
    Limits {
        task_rows_max: 150,
        queues_max: 12,
        payloads_bytes_max: 600,
        results_bytes_max: 2_500,
        errors_bytes_max: 4_000,
        finished_rows_max: 25,
        finished_age_ms_max: 60_000,
        finished_age_ms_min: 12_000,
        discarded_age_ms_max: 90_000,
        tick_items_max: 20,
        namespaces_max: 6,
        records_max: 40,
        records_bytes_max: 150,
        tombstones_max: 20,
        tombstone_bytes_max: 3_000,
        writes_bytes_max: 7_000,
        schedules_max: 8,
        schedules_bytes_max: 90,
        ..Limits::default()
    }
}

/// The frozen levels. A new one gets its log with its first release.
const LOGS: [&[u8]; Level::FROZEN.0 as usize] = [
    include_bytes!("level-1.log"),
    include_bytes!("level-2.log"),
    include_bytes!("level-3.log"),
    include_bytes!("level-4.log"),
    include_bytes!("level-5.log"),
    include_bytes!("level-6.log"),
    include_bytes!("level-7.log"),
    include_bytes!("level-8.log"),
    include_bytes!("level-9.log"),
    include_bytes!("level-10.log"),
];

fn half_hash(state: &State) -> u64 {
    state.hash() as u64
}

#[test]
fn recorded_logs_replay_to_the_same_hashes() {
    let offset = trials::seed("--lib recorded_logs_replay");
    for (level, log) in (1..).zip(LOGS) {
        let log: Vec<Recorded> = postcard::from_bytes(log).expect("a recorded log");
        let mut state = State::with_limits(limits());
        let (mut effects, mut commands) = (Vec::new(), 0);
        let entries = log.len() as u64;
        for (position, (entry, hash)) in log.into_iter().enumerate() {
            let entry: Entry = postcard::from_bytes(&entry).expect("an entry of this release");
            commands += entry.commands.len();
            let at = LogPosition::new(1, position as u64 + 1);
            state.apply(at, entry, &mut effects).expect("a known level");
            assert_eq!(half_hash(&state), hash, "level {level}, entry {position}");
            if (position as u64 + offset).is_multiple_of(trials::count(25, 1)) {
                assert_equals_reloaded(&state);
            }
        }
        assert!(commands > 5_000, "{commands} commands at level {level}");
        if level == 6 {
            let splits = &state.ownership().expect("the log has splits").splits;
            assert!(splits.iter().any(|split| split.has_deletions) && state.is_sealed());
        }

        if level >= 5 {
            continue;
        }
        // Stores below level 5 have no authorization, and an upgrade must not enable it.
        let raise = Entry {
            lease_time_ms: 0,
            wall_time_ms: 0,
            commands: vec![Command::SetLevel(Level::LATEST)],
        };
        state
            .apply(LogPosition::new(1, entries + 1), raise, &mut effects)
            .expect("a known level");
        assert_eq!(state.feature_level(), Level::LATEST);
        assert!(state.access().is_none() && reload(&state).access().is_none());
    }
}

#[test]
#[ignore = "slow"]
fn recorded_logs_cover_the_features_of_their_levels() {
    for (level, log) in (1..).map(Level).zip(LOGS) {
        let log: Vec<Recorded> = postcard::from_bytes(log).expect("a recorded log");
        assert_eq!(coverage::missing(&log, level), [""; 0], "level {level}");
    }
}

/// The variable that names a file to record the newest level's log in, once, for its first release.
const RECORD: &str = "TASKSTORE_RECORD";

const ENTRIES: u32 = 6_000;

/// Applies random entries, starting at the level below. The topics change often, so that one log has them all.
fn play(seed: u64, check: fn(&World)) -> Vec<Recorded> {
    let (mut world, choices) = (World::before_first_entry(limits()), Choices::of_seed(seed));
    let mut topics = Topics::default();
    let log = (0..ENTRIES).map(|round| {
        if round % 60 == 0 {
            let rare = [Topic::Upgrades, Topic::Takeover, Topic::Splits];
            topics = Topics::random(&choices).without(&rare);
        }
        // A namespace that has moved rejects all further commands, so takeovers come last.
        let topics = match round * 100 / ENTRIES {
            ..90 => topics,
            90.. => topics.with(&[Topic::Takeover, Topic::Splits, Topic::Namespaces]),
        };
        let mut commands = Generator { topics, home: "a" }.entry(&choices, &mut world);
        match round {
            0 => commands.push(Command::SetLevel(Level(Level::LATEST.0 - 1))),
            1 => commands.push(script::setup()),
            _ if round == ENTRIES / 10 => commands.push(Command::SetLevel(Level::LATEST)),
            _ if let Some(step) = round.checked_sub(ENTRIES / 5) => {
                commands = script::entry(step, &world).unwrap_or(commands)
            }
            _ => {}
        }
        let entry = postcard::to_vec(&world.entry(commands.clone())).expect("plain values");
        world.apply(commands);
        check(&world);
        (entry, half_hash(&world.state))
    });
    log.collect()
}

/// Shows that the generator reaches the rare paths, and records the log of a new level.
#[test]
#[ignore = "slow"]
fn random_entries_cover_the_features_of_the_latest_level() {
    // The checks take most of the time, so the search goes without them.
    let covers = |seed: &u64| {
        let missing = coverage::missing(&play(*seed, |_| {}), Level::LATEST);
        println!("seed {seed} misses {missing:?}");
        missing.is_empty()
    };
    let seed = (0..100)
        .find(covers)
        .expect("a log that covers every feature");
    if let Ok(file) = std::env::var(RECORD) {
        let log = postcard::to_vec(&play(seed, World::check)).expect("plain values");
        std::fs::write(file, log).expect("the file can be written");
    }
}

/// Members that differ in any of these limits would reject different commands.
#[test]
fn store_limits_are_the_same_in_every_release() {
    let expected = Limits {
        feature_level_max: Level::LATEST,
        task_rows_max: 4_000_000,
        queues_max: 100_000,
        payloads_bytes_max: 4 << 30,
        results_bytes_max: 256 << 20,
        errors_bytes_max: 64 << 20,
        details_bytes_max: 256 << 20,
        finished_rows_max: 1_000_000,
        finished_age_ms_max: 86_400_000,
        finished_age_ms_min: 60_000,
        discarded_age_ms_max: 14 * 86_400_000,
        tick_items_max: 10_000,
        namespaces_max: 100_000,
        records_max: 2_000_000,
        records_bytes_max: 256 << 20,
        tombstones_max: 1_000_000,
        tombstone_bytes_max: 64 << 20,
        writes_bytes_max: 256 << 20,
        schedules_max: 100_000,
        schedules_bytes_max: 64 << 20,
    };
    assert_eq!(Limits::default(), expected);
}
