//! Builds and checks what a release ships: images, charts, `install.yaml` and the other artifacts.

pub mod alerts;
pub mod artifacts;
pub mod charts;
pub mod images;
pub mod manifest;
pub mod pgo;
