//! The checks of a checkout. [`verify`] lists and runs them.

pub mod advisories;
pub mod cgroup_v2;
mod conformance;
mod examples;
mod go;
mod memory;
pub mod operator;
mod outbox;
mod python;
mod sim;
mod soak;
mod typescript;
pub mod ui;
pub mod verify;
