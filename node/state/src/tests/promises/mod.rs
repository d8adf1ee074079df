//! Checks what the manual promises about workflows, from the outside.
//!
//! The reference model repeats the store's rules, so it shares their mistakes. This checker knows only what a user
//! declared, did and was told.

mod checker;
mod steps;

use std::collections::BTreeSet;

use proptest::prelude::*;

use self::checker::{Broken, Checker, Promise};
use super::history::check;
use super::*;
use crate::model::{Feature, Level};
use crate::testing::random::Topic::*;
use crate::testing::random::{Choices, Generator, Topics};

/// Checks the workflows that are created at or above `promised_from`.
fn run(
    (level, promised_from): (Level, Level),
    start: &Choices,
    entries: impl Iterator<Item = Choices>,
    is_verbose: bool,
) -> Result<(), Broken> {
    let limits = Limits {
        feature_level_max: promised_from,
        finished_rows_max: start.one_of(&[3, 1_000]),
        finished_age_ms_max: start.one_of(&[8_000, 40_000]),
        finished_age_ms_min: 6_000,
        discarded_age_ms_max: 200_000,
        tick_items_max: start.one_of(&[3, 1_000, 1_000]),
        ..Limits::default()
    };
    // These change what a user can know: who may read, which tasks a filter matches, or how old a task is.
    let unknown = [Access, Searches, ClockJumps, LostPayloads, Transactions];
    let elsewhere = [Namespaces, Takeover, Splits, Records, Schedules];
    let topics = Topics::random(start).without(&unknown).without(&elsewhere);
    let generator = Generator {
        topics: topics.with(&[Workflows, FanOut, Actions, BulkActions, Budgets, Upgrades]),
        home: "ns",
    };
    let mut checker = Checker::new(World::at_level(level, limits), promised_from, is_verbose);
    let setup = generator.setup(start, &checker.world);
    checker.world.apply(setup);
    for choices in entries {
        let before_ms = checker.world.wall_time_ms;
        let commands = generator.entry(&choices, &mut checker.world);
        // Separate entries show which command, or whether time alone, has removed a step.
        let tick = (checker.world.wall_time_ms > before_ms).then_some(Command::Tick);
        for command in tick.into_iter().chain(commands) {
            if !matches!(command, Command::SetLevel(level) if level > promised_from) {
                checker.apply(command)?;
            }
        }
    }
    checker.check_all_is_freed()
}

#[test]
#[ignore = "slow"]
fn workflows_keep_their_promises() {
    check("workflows_keep_their_promises", 250, 120, |history| {
        let start = history.start();
        let before = Level(Feature::WorkflowMembership.level().0 - 1);
        let level = start.weighted(&[(5, Level::LATEST), (1, before)]);
        let levels = (level, Level::LATEST);
        let result = run(levels, &start, history.entries(), history.is_verbose);
        result.map_err(|broken| TestCaseError::fail(format!("{broken:?}")))
    });
}

/// Shows that the checker can fail. Feature level 9 is frozen with these bugs.
#[test]
#[ignore = "slow"]
fn level_9_breaks_every_promise_but_that_of_cost() {
    use Promise::{Cancel, Housekeeping, Identity, Order, Results};
    let expected = BTreeSet::from([Order, Cancel, Identity, Results, Housekeeping]);
    let mut found = BTreeSet::new();
    for seed in 0..5_000 {
        let entries = (1..100).map(|entry| Choices::of_seed(seed << 8 | entry));
        let start = Choices::of_seed(seed << 8);
        if let Err(broken) = run((Level(9), Level(9)), &start, entries, false)
            && found.insert(broken.promise)
        {
            println!("seed {seed}: {broken:?}");
        }
        if found == expected {
            return;
        }
    }
    panic!("found only {found:?}");
}
