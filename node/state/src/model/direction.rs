//! Lets one function both add a row to an index and remove it, so that the two cannot disagree.

use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Add,
    Remove,
}

impl Direction {
    pub fn entry<T: Ord>(self, order: &mut BTreeSet<T>, entry: T) {
        match self {
            Direction::Add => order.insert(entry),
            Direction::Remove => order.remove(&entry),
        };
    }

    pub fn count(self, sum: &mut u64, by: u64) {
        match self {
            Direction::Add => *sum += by,
            Direction::Remove => *sum -= by,
        }
    }
}
