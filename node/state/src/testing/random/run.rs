//! Applies random entries to a member that keeps running, and to one that restarts before each of them.

use super::choices::Choices;
use super::commands::Generator;
use super::topics::{Topic, Topics};
use crate::State;
use crate::commands::{Command, Entry};
use crate::model::{Level, Limits, LogPosition};
use crate::testing::{World, reload};

/// Panics as soon as the two members differ, or an invariant is broken.
pub struct Run {
    pub world: World,
    restarted: State,
    generator: Generator,
    /// Prints each entry.
    is_verbose: bool,
}

impl Run {
    pub fn new(level: Level, choices: &Choices, is_verbose: bool) -> Run {
        let world = World::before_first_entry(limits(choices));
        let mut run = Run {
            restarted: reload(&world.state),
            world,
            generator: Generator {
                topics: Topics::random(choices),
                home: "ns",
            },
            is_verbose,
        };
        if is_verbose {
            println!("{:?}\n{:?}", run.generator, run.world.state.limits);
        }
        run.apply(vec![Command::SetLevel(level)]);
        run.apply(run.generator.setup(choices, &run.world));
        run
    }

    pub fn step(&mut self, choices: &Choices) {
        let may_restore = self.generator.topics.has(Topic::Restores);
        if self.world.state.is_sealed() && choices.percent(30) || may_restore && choices.percent(3)
        {
            self.restore();
        }
        let commands = self.generator.entry(choices, &mut self.world);
        self.apply(commands);
    }

    /// Continues as a restored store or a promoted standby does.
    fn restore(&mut self) {
        if self.is_verbose {
            println!("a new incarnation");
        }
        let world = &mut self.world;
        world.incarnation += 1;
        let at = LogPosition::new(world.incarnation, world.index);
        world.state.reset_takeover();
        world.state.rewrite(at, u64::from(world.incarnation) << 32);
        self.restarted = world.check_and_reload();
    }

    fn apply(&mut self, commands: Vec<Command>) {
        let world = &mut self.world;
        let entry = world.entry(commands);
        if self.is_verbose {
            println!("{}: {entry:?}", world.index + 1);
        }
        // The leader's commands reach every member through the log.
        let logged = postcard::to_vec(&entry).expect("plain values");
        let logged: Entry = postcard::from_bytes(&logged).expect("an entry");
        let outcomes = world.apply(entry.commands);
        let at = LogPosition::new(world.incarnation, world.index);
        let after_restart = self.restarted.apply(at, logged, &mut Vec::new());
        assert_eq!(Ok(outcomes), after_restart);
        assert_eq!(world.state.hash(), self.restarted.hash());
        self.restarted = world.check_and_reload();
    }
}

/// Each limit is either out of reach, or so small that a run reaches it.
fn limits(choices: &Choices) -> Limits {
    let is_tight = choices.percent(40);
    let bytes = |small: u64| match is_tight && choices.coin() {
        true => small,
        false => 1 << 20,
    };
    let count = |small: u64| bytes(small) as usize;
    Limits {
        feature_level_max: Level::LATEST,
        task_rows_max: bytes(16),
        queues_max: count(6),
        payloads_bytes_max: bytes(24),
        results_bytes_max: bytes(200),
        errors_bytes_max: bytes(600),
        details_bytes_max: bytes(1_000),
        finished_rows_max: bytes(3),
        finished_age_ms_max: 40_000,
        finished_age_ms_min: 6_000,
        discarded_age_ms_max: 90_000,
        tick_items_max: count(2),
        namespaces_max: count(3),
        records_max: bytes(8),
        records_bytes_max: bytes(60),
        tombstones_max: count(3),
        tombstone_bytes_max: bytes(600),
        writes_bytes_max: bytes(3_000),
        schedules_max: count(4),
        schedules_bytes_max: bytes(40),
    }
}
