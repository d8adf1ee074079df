//! The rules of lower feature levels. No store serves under them, but its log must replay under the rules that it was
//! written with. Each test names its levels, and many run the scenario of a test of the latest level.

use super::*;

mod budgets;
mod eviction;
mod fixed_limits;
mod links;
mod queues;
mod records;
mod tasks;
mod upgrades;
mod workflows;

fn at(level: u32) -> World {
    World::at_level(level, Limits::default())
}
