//! Builds and checks what a release ships: images, charts, `install.yaml` and the other artifacts.

pub mod alerts;
pub mod artifacts;
pub mod charts;
pub mod components;
pub mod dry_run;
pub mod host_lookup;
pub mod images;
pub mod licenses;
pub mod manifest;
pub mod packages;
pub mod pgo;
pub mod registry;
mod sbom;
pub mod source_build;
pub mod workflows;

const VERSION: &str = env!("CARGO_PKG_VERSION");
