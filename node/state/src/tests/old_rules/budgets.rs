//! A store's first budgets, and how feature levels 7 and 8 enforce them.

use super::*;
use crate::model::Part;
use crate::tests::capacity::eviction::{flood_beside_old_tasks, shrink_below_the_history};
use crate::tests::capacity::groups::largest_part_with_many_rate_windows;
use crate::tests::capacity::{BUDGET, plain};

fn with_budgets(level: u32) -> World {
    let mut world = at(level);
    world.one(budgets(BUDGET, 8 * BUDGET));
    world
}

#[test]
fn budgets_lift_the_fixed_limits_also_after_a_reload() {
    let limits = Limits {
        task_rows_max: 2,
        ..Limits::default()
    };
    let mut world = World::at_level(7, limits);
    assert_eq!(
        (0..5).position(|_| world.client("a").create(plain()).is_err()),
        Some(2)
    );
    world.one(budgets(BUDGET, BUDGET));
    world.client("a").create(plain()).unwrap();
    world.state.limits = limits;
    world.state = reload(&world.state);
    world.client("a").create(plain()).unwrap();
}

#[test]
fn a_store_above_its_first_budget_loses_history_only_as_it_is_written() {
    shrink_below_the_history(at(7));
}

#[test]
fn the_largest_queue_loses_even_its_recent_tasks_first_at_level_7() {
    let is_kept = [7, 8].map(|level| flood_beside_old_tasks(with_budgets(level), 0));
    assert_eq!(is_kept, [true, false]);
}

#[test]
fn rate_windows_count_as_tasks_at_level_8() {
    let parts = [8, 9]
        .map(with_budgets)
        .map(largest_part_with_many_rate_windows);
    assert_eq!(parts, [Part::Tasks, Part::GroupWindows]);
}
