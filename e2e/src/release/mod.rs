//! Builds and checks what a release ships: images, charts, `install.yaml` and the other artifacts.

pub mod alerts;
pub mod artifacts;
pub mod charts;
mod components;
pub mod dry_run;
pub mod images;
mod licenses;
pub mod manifest;
pub mod pgo;
pub mod registry;
mod sbom;
pub mod source_build;
pub mod workflows;

const VERSION: &str = env!("CARGO_PKG_VERSION");
