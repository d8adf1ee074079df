//! The state machine. The input is a feature level, and then the choices of the generator of random entries. No entry
//! may panic, and a restart must change nothing. With `VERBOSE` set, a replay prints its entries.

use std::iter;

use state::model::Level;
use state::testing::random::{Choices, Run};

/// Longer runs find no more per second.
const ENTRIES_MAX: usize = 100;
/// Enough for about half as many entries.
const SEED_BYTES: usize = 1_500;

pub fn seeds() -> Vec<Vec<u8>> {
    let levels = (1..Level::LATEST.0).chain([Level::LATEST.0; 8]);
    let seeds = (0..).zip(levels).map(|(seed, level)| {
        let choices = Choices::of_seed(seed);
        let bytes = iter::repeat_with(|| choices.byte()).take(SEED_BYTES);
        iter::once(level as u8).chain(bytes).collect()
    });
    seeds.collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let (level, choices) = input.split_first()?;
    let level = Some(Level((*level).into())).filter(|it| *it <= Level::LATEST)?;
    let choices = Choices::of_input(choices.to_vec());
    let mut run = Run::new(level, &choices, std::env::var_os("VERBOSE").is_some());
    for _ in (0..ENTRIES_MAX).take_while(|_| choices.has_input()) {
        run.step(&choices);
    }
    Some(())
}
