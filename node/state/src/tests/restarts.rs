//! A member that restarts must behave like one that keeps running, whatever features are combined.

use super::history::check;
use crate::model::Level;
use crate::testing::random::Run;

#[test]
#[ignore = "slow"]
fn every_state_equals_its_reloaded_copy() {
    check("every_state_equals", 250, 150, |history| {
        let start = history.start();
        // Recent levels have the most features, and most stores.
        let oldest = start.one_of(&[0, 0, 3, Level::LATEST.0 as usize]);
        let level = Level(Level::LATEST.0 - start.below(oldest) as u32);
        let mut run = Run::new(level, &start, history.is_verbose);
        history.entries().for_each(|choices| run.step(&choices));
        Ok(())
    });
}
