//! A random history that runs at any size, for the search for costly entries.

use std::cell::Cell;
use std::fmt;

use super::amplify::{Amplifier, Items, interleaved};
use super::choices::Choices;
use super::commands::Generator;
use super::cost::{CostCheck, MeasureHeap, MeteredStore, Product, SIZES};
use super::names::Names;
use super::topics::{Topic, Topics};
use crate::State;
use crate::commands::Command;
use crate::model::{Level, Limits};
use crate::testing::World;

const PHASES_MAX: usize = 16;

#[derive(Clone)]
pub struct Load {
    check: CostCheck,
    names: Names,
    phases: Vec<Phase>,
}

/// Commands that the generator has chosen one after the other, and how they grow.
#[derive(Debug, Clone)]
struct Phase {
    lease_time_ms: u64,
    wall_time_ms: u64,
    growth: Growth,
    repeats_all: bool,
    inflates: bool,
    commands: Vec<Command>,
}

#[derive(Debug, Clone, Copy)]
enum Growth {
    /// Each command gets more items, and its own entry.
    Items(Items),
    /// The copies of all commands arrive together.
    Commands,
    /// The copies of each command arrive together, and so fill an entry.
    Bursts,
    /// Each copy of the commands waits for the previous one, as a worker does. The last copies come first, so that a
    /// chain runs from its first step on.
    Rounds,
}

impl Load {
    pub fn random(level: Level, choices: &Choices, measure_heap: MeasureHeap) -> Load {
        let check = CostCheck {
            level,
            limits: Limits {
                // A backlog of timers begins at a size that no test could afford.
                tick_items_max: choices.one_of(&[2, limits::TICK_ITEMS_MAX]),
                ..Limits::default()
            },
            measure_heap,
        };
        let names = Names::random(choices);
        // A history is short, and a record needs several transactions in a row to get anywhere.
        let topics = match choices.percent(20) {
            true => Topics::from_iter([Topic::Records, Topic::MostlyRecords]),
            false => Topics::random(choices),
        };
        let generator = Generator {
            topics: topics.with(&[Topic::Budgets]),
            home: "ns",
        };
        // A product often needs a large text first, and many commands for it later.
        let first_repeated = choices.coin().then(|| choices.below(PHASES_MAX));
        let mut world = World::at_level(check.level, check.limits);
        let phases = (0..PHASES_MAX).map(|number| {
            let growth = choices.weighted(&[
                (5, Growth::Items(Items::Grouped)),
                (1, Growth::Items(Items::Interleaved)),
                (3, Growth::Commands),
                (5, Growth::Bursts),
                (1, Growth::Rounds),
            ]);
            let mut commands = Vec::new();
            for _ in 0..choices.one_of(&[1, 1, 2]) {
                let entry = match number == 0 && commands.is_empty() {
                    true => generator.setup(choices, &world),
                    false => generator.entry(choices, &mut world),
                };
                commands.extend(entry.clone());
                world.apply(entry);
            }
            Phase {
                lease_time_ms: world.lease_time_ms,
                wall_time_ms: world.wall_time_ms,
                growth,
                repeats_all: first_repeated.map_or(choices.percent(30), |first| number >= first),
                inflates: first_repeated.is_some() || choices.coin(),
                commands,
            }
        });
        Load {
            check,
            names,
            phases: phases.collect(),
        }
    }

    /// Panics with the smallest load that still shows a product.
    pub fn check(mut self) {
        let Err(product) = self.run(&SIZES) else {
            return;
        };
        self.phases.truncate(product.phase + 1);
        // A product takes long at the largest size.
        let is_costly = |load: &Load| {
            let found = load.run(&SIZES[..SIZES.len() - 2]);
            found.is_err_and(|it| it.phase == product.phase)
        };
        for phase in (0..self.phases.len()).rev() {
            for command in (0..self.phases[phase].commands.len()).rev() {
                let mut smaller = self.clone();
                smaller.phases[phase].commands.remove(command);
                if is_costly(&smaller) {
                    self = smaller;
                }
            }
        }
        panic!("{product}\n{self}");
    }

    fn run(&self, sizes: &[(usize, u64)]) -> Result<(), Product> {
        self.check.run(sizes, |store, size| {
            for phase in &self.phases {
                store.phase(|store| phase.submit(&self.names, store, size));
            }
        })
    }
}

impl Phase {
    fn submit(&self, names: &Names, store: &mut MeteredStore, size: usize) {
        store.world.lease_time_ms = self.lease_time_ms;
        store.world.wall_time_ms = self.wall_time_ms;
        let mut submit_each = |number, items| {
            for mut command in self.commands.iter().cloned() {
                let amplifier = Amplifier {
                    number,
                    items,
                    inflates: self.inflates && items != Items::Single,
                    ..self.amplifier(names, &store.world.state, size)
                };
                amplifier.command(&mut command);
                store.submit([command]);
            }
        };
        match self.growth {
            Growth::Items(items) => submit_each(0, items),
            Growth::Rounds => (0..size)
                .rev()
                .for_each(|it| submit_each(it, Items::Single)),
            Growth::Bursts => {
                for command in &self.commands {
                    let amplifier = self.amplifier(names, &store.world.state, size);
                    store.submit(amplifier.copies(command, Amplifier::command));
                }
            }
            Growth::Commands => {
                let amplifier = self.amplifier(names, &store.world.state, size);
                let copies = |it| amplifier.copies(it, Amplifier::command);
                store.submit(interleaved(self.commands.iter().map(copies).collect()));
            }
        }
    }

    fn amplifier<'a>(&self, names: &'a Names, state: &'a State, size: usize) -> Amplifier<'a> {
        Amplifier {
            names,
            state,
            size,
            number: 0,
            items: Items::Single,
            repeats_all: self.repeats_all,
            inflates: self.inflates,
            has_copies: Cell::default(),
        }
    }
}

/// Shows the second copy of each command.
impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CostCheck { level, limits, .. } = self.check;
        writeln!(
            f,
            "level {level}, {} timers per entry",
            limits.tick_items_max
        )?;
        let state = State::default();
        for (number, phase) in self.phases.iter().enumerate() {
            for command in &phase.commands {
                let mut command = command.clone();
                let amplifier = Amplifier {
                    number: 1,
                    inflates: false,
                    ..phase.amplifier(&self.names, &state, 2)
                };
                amplifier.command(&mut command);
                let Phase {
                    growth,
                    repeats_all,
                    inflates,
                    wall_time_ms,
                    ..
                } = phase;
                writeln!(
                    f,
                    "phase {number} at {wall_time_ms}, {growth:?}, repeats all: {repeats_all}, inflates: {inflates}: {command:?}"
                )?;
            }
        }
        Ok(())
    }
}
