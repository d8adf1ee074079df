//! Runs orders against a bank, a carrier and a lock, and checks what happens to those.
//!
//! The checker knows none of the store's rules: only what a user declared, did and was told. Its workers keep their
//! leases while a call is in flight, and its cleanups ask the outside systems what has happened, as the manual demands.

mod orders;
mod shop;

use std::collections::BTreeSet;

use proptest::prelude::*;

use self::orders::{Broken, Promise};
use self::shop::Shop;
use super::history::check;
use crate::model::Level;
use crate::testing::LEGACY_WORKFLOWS;
use crate::testing::random::Choices;

fn run(
    level: Level,
    start: &Choices,
    events: impl Iterator<Item = Choices>,
    is_verbose: bool,
) -> Result<(), Broken> {
    let mut shop = Shop::open(level, start, is_verbose);
    for choices in events {
        shop.event(&choices)?;
    }
    shop.close(start)
}

#[test]
fn orders_end_well_whatever_happens_to_them() {
    check("orders_end_well", 200, 80, |history| {
        let result = run(
            Level::LATEST,
            &history.start(),
            history.entries(),
            history.is_verbose,
        );
        result.map_err(|broken| TestCaseError::fail(format!("{broken:?}")))
    });
}

/// Shows that the checker can fail. That level is frozen with these faults.
#[test]
#[ignore = "slow"]
fn level_10_breaks_every_promise() {
    let mut left = BTreeSet::from(Promise::ALL);
    for seed in 0..20_000 {
        let events = (1..60).map(|event| Choices::of_seed(seed << 8 | event));
        if let Err(broken) = run(
            LEGACY_WORKFLOWS,
            &Choices::of_seed(seed << 8),
            events,
            false,
        ) && left.remove(&broken.promise)
        {
            println!("seed {seed}: {broken:?}");
        }
        if left.is_empty() {
            return;
        }
    }
    panic!("nothing breaks {left:?}");
}
