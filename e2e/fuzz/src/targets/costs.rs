//! The cost of entries. The input is a feature level that leaders serve, and then the choices of a random load. No
//! entry may cost a product of its own size and the state's.

use std::{iter, panic, thread};

use state::model::Level;
use state::testing::random::{Choices, Load};

/// Enough for about half of a load.
const SEED_BYTES: usize = 1_500;

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |seed| {
        let choices = Choices::of_seed(seed);
        let bytes = iter::repeat_with(|| choices.byte()).take(SEED_BYTES);
        iter::once(Level::LATEST.0 as u8).chain(bytes).collect()
    };
    (0..4).map(seed).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let (level, choices) = input.split_first()?;
    let served = Level::FIRST_SERVED..=Level::LATEST;
    let level = Some(Level((*level).into())).filter(|it| served.contains(it))?;
    let check = || Load::random(level, &Choices::of_input(choices.to_vec()), measure_heap).check();
    // The limit on a parser's memory counts per thread, and would add up all entries of a load.
    let checked = thread::scope(|scope| scope.spawn(check).join());
    checked.unwrap_or_else(|panicked| panic::resume_unwind(panicked));
    Some(())
}

fn measure_heap(work: &mut dyn FnMut()) -> (u64, u64) {
    let heap = allocation_counter::measure(work);
    let kept = heap.bytes_current.max(0) as u64;
    (heap.bytes_total, heap.bytes_max.saturating_sub(kept))
}
