//! Tests a primary and its standbys, which share a directory as their bucket.

mod command_line;
mod fencing;
mod following;
mod kills;
mod load;
pub mod sites;
mod split;
mod split_races;
mod switchover;
