//! The operator itself: crashes, pausing, API server load and the kubectl plugin.

pub mod bootstrap;
pub mod environment;
pub mod frozen;
pub mod idle;
pub mod paused;
pub mod plugin;
pub mod resilience;
pub mod steady;
pub mod upgrade;
