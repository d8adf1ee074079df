//! Random histories that shrink. A failure prints the entries of the smallest history, and how to rerun the test.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestError, TestRunner};

use crate::testing::random::Choices;

pub type Checked = Result<(), TestCaseError>;

/// One seed for the start and one for each entry, so that the others stay the same when an entry is left out.
#[derive(Debug, Clone)]
pub struct History {
    start: u64,
    entries: Vec<u64>,
    /// Set for the last run of a failing history, which should print what it does.
    pub is_verbose: bool,
}

impl History {
    pub fn start(&self) -> Choices {
        Choices::of_seed(self.start)
    }

    pub fn entries(&self) -> impl Iterator<Item = Choices> {
        self.entries.iter().copied().map(Choices::of_seed)
    }
}

/// `test` selects the test. A full run has fifty times as many histories.
pub fn check(test: &str, cases: u32, entries_max: usize, property: impl Fn(&History) -> Checked) {
    let mut runner = TestRunner::new(ProptestConfig {
        cases: trials::count(cases, 50 * cases),
        max_shrink_iters: 200,
        rng_seed: RngSeed::Fixed(trials::seed(&format!("--lib {test}"))),
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    let seed = || any::<u64>().no_shrink();
    let histories = (seed(), vec(seed(), 1..entries_max)).prop_map(|(start, entries)| History {
        start,
        entries,
        is_verbose: false,
    });
    match runner.run(&histories, |history| property(&history)) {
        Ok(()) => {}
        Err(TestError::Abort(reason)) => panic!("{reason}"),
        Err(TestError::Fail(reason, mut smallest)) => {
            println!("The smallest failing history:");
            smallest.is_verbose = true;
            let _ = property(&smallest);
            panic!("{reason}");
        }
    }
}
