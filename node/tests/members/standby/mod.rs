//! Tests a primary and its standbys, which share a directory as their bucket.

mod command_line;
mod dev_stores;
mod failover;
mod fencing;
mod following;
mod kills;
mod split;
mod split_races;
mod switchover;
