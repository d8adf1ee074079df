//! Backups and restores.

pub mod autoscaling;
pub mod defaults;
pub mod destination_check;
pub mod gitops;
pub mod in_place;
pub mod in_place_partition;
pub mod restore;
pub mod s3;
pub mod split;
pub mod standby;
mod takeover;
pub mod volume;
