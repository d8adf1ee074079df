//! An entry may cost its own size plus one pass over the rows concerned, but never a product of the two.

mod loads;
mod weights;

use crate::model::Level;
use crate::testing::random::{Choices, Load};

fn measure_heap(work: &mut dyn FnMut()) -> (u64, u64) {
    let heap = allocation_counter::measure(work);
    let kept = heap.bytes_current.max(0) as u64;
    (heap.bytes_total, heap.bytes_max.saturating_sub(kept))
}

fn check_load(seed: u64) {
    let choices = Choices::of_seed(seed);
    let level = choices.weighted(&[(3, Level::LATEST), (1, Level::FIRST_SERVED)]);
    Load::random(level, &choices, measure_heap).check();
}

#[test]
#[ignore = "slow"]
fn no_amplified_history_has_a_costly_entry() {
    let first = trials::seed("--lib no_amplified_history");
    for seed in first..first + trials::count(150, 20_000) {
        check_load(seed);
    }
}
