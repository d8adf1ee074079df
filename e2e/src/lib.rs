//! The development harness: everything that drives the product from outside.
//!
//! ```text
//! build ─▶ release ─▶ cluster ─▶ demo, tests ─▶ checks
//! ```
//!
//! [`build`] compiles this checkout, [`release`] packages it, and [`cluster`] installs it on a local or external
//! Kubernetes cluster, where [`demo`] and [`tests`] run. Only `cluster::local` needs root. [`checks`] has everything
//! that `cargo verify` runs. Imports between these run one way.

pub mod build;
pub mod checks;
pub mod cluster;
pub mod demo;
pub mod docs;
pub mod host;
pub mod process;
pub mod progress;
pub mod release;
mod sample;
pub mod skips;
pub mod tests;
mod vm;
