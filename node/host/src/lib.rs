//! What members, the operator and the Rust client need from the operating system: clocks, sockets, threads and ids.
//!
//! Normally these are the real ones, at no cost. Under `cargo sim` they are those of the deterministic simulator
//! in `e2e/sim`. Monotonic time needs no wrapper: use tokio's `Instant`.

pub mod dedicated;
#[cfg(unix)]
pub mod os;
pub mod socket;
#[cfg(not(simulation))]
mod system;
#[cfg(not(simulation))]
pub use self::system::*;

#[cfg(simulation)]
pub use sim_os::{exit, net, provided, random::*, since_boot, thread, wall_time};

/// Whether this build runs on the simulator's operating system.
pub const IS_SIMULATED: bool = cfg!(simulation);

/// Selects a type: the first in the simulator, and otherwise the second.
#[cfg(simulation)]
#[macro_export]
macro_rules! simulated_or {
    ($simulated:ty, $real:ty) => {
        $simulated
    };
}
/// Selects a type: the first in the simulator, and otherwise the second.
#[cfg(not(simulation))]
#[macro_export]
macro_rules! simulated_or {
    ($simulated:ty, $real:ty) => {
        $real
    };
}

/// The wall clock in Unix milliseconds.
pub fn unix_ms() -> u64 {
    let since_epoch = wall_time().duration_since(std::time::UNIX_EPOCH);
    since_epoch.unwrap_or_default().as_millis() as u64
}

/// The memory limit of a simulated container, which has no cgroup.
#[inline]
pub fn simulated_memory_limit() -> Option<u64> {
    #[cfg(simulation)]
    return provided::<sim_os::MemoryLimit>().map(|limit| limit.get());
    #[cfg(not(simulation))]
    None
}
