//! The development harness: everything that drives the product from outside.
//!
//! ```text
//! programs (cargo) ─▶ release (images, charts) ─▶ cluster (Kubernetes, install) ─▶ tests, demo
//! ```
//!
//! [`programs`] builds this checkout, [`release`] packages it, and [`cluster`] installs it on a local or external
//! Kubernetes cluster, where [`tests`] and [`demo`] run. Only `cluster::local` needs root.
//!
//! [`verify`] runs all checks, including those that need no cluster. [`docs`] turns the manual's examples into test
//! scripts. Third-party tools come from [`binaries`] and [`host`], and build results are kept in [`cache`].

pub mod advisories;
pub mod baseline;
pub mod binaries;
pub mod cache;
pub mod cluster;
pub mod conda;
pub mod conformance;
pub mod demo;
pub mod docs;
pub mod go;
pub mod host;
pub mod operator_only;
pub mod outbox;
pub mod process;
pub mod programs;
pub mod progress;
pub mod python;
pub mod release;
pub mod skips;
pub mod soak;
pub mod tests;
pub mod typescript;
pub mod ui;
pub mod verify;
