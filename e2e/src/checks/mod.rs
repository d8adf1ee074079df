//! The checks of a checkout. `catalog` lists them, and [`verify`] runs them.

pub mod advisories;
mod catalog;
pub mod cgroup_v2;
pub mod compat;
mod conformance;
mod examples;
mod go;
mod instructions;
mod memory;
mod nextest;
pub mod operator;
mod outbox;
mod packages;
mod passed;
mod platforms;
mod porcupine;
mod python;
mod sim;
mod soak;
mod typescript;
pub mod ui;
pub mod verify;
