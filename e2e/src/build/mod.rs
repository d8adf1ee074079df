//! Builds this checkout, and builds or fetches the third-party tools that the harness runs.

pub mod architecture;
pub mod baseline;
pub mod cache;
pub mod cargo;
pub mod conda;
pub mod cross;
pub mod drivers;
pub mod ecosystem;
pub mod go;
pub mod kubernetes;
pub mod python;
pub mod site;
pub mod tasks;
pub mod tools;
pub mod typescript;
