//! A member that restarts must behave like one that keeps running, whatever features are combined.

use super::history::check;
use crate::model::Level;
use crate::testing::random::Run;

#[test]
fn every_state_equals_its_reloaded_copy() {
    check("every_state_equals", 250, 150, |history| {
        let start = history.start();
        let level = match start.percent(70) {
            true => Level::LATEST,
            false => Level(1 + start.below(Level::LATEST.0 as usize) as u32),
        };
        let mut run = Run::new(level, &start, history.is_verbose);
        history.entries().for_each(|choices| run.step(&choices));
        Ok(())
    });
}
