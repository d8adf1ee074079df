//! A simulated operating system: machines, processes, clocks, threads and TCP, all driven by one seed.
//!
//! A process is a real thread with its own paused tokio runtime. Only one thread runs at a time, and the `scheduler`
//! picks it, so a run is deterministic. A killed process is never resumed: as after SIGKILL, no destructor runs. Its
//! threads and memory are leaked, which is why each seed needs an OS process of its own.
//!
//! `host` re-exports this crate under `cargo sim`. Starting a process needs `--cfg tokio_unstable`.

mod clock;
mod machine;
pub mod net;
mod process;
pub mod random;
mod runtime;
mod scheduler;
pub mod thread;
mod world;

pub use self::clock::{now, since_boot, sleep, wall_time};
pub use self::machine::Machine;
pub use self::process::{Command, MemoryLimit, Process, State, exit, provided};
pub use self::world::{boot, digest, note};
