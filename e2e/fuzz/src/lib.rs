//! Coverage-guided fuzzing of our own parsers, and of the state machine.
//!
//! A target may reject any input. It must not panic, hang or allocate without limit, and what it accepts must survive a
//! round trip. Targets recompute checksums, because no mutation would get past them.

mod recorded;
mod requests;
pub mod runner;
pub mod snapshot_files;
mod targets;

pub use self::targets::TARGETS;

/// A parser may reserve its largest frame before it has read the content.
const HEAP_BYTES_MAX: u64 = 4 * limits::FRAME_BYTES_MAX as u64;

pub struct Target {
    pub name: &'static str,
    /// Valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Returns `None` if the input is rejected.
    run: fn(&[u8]) -> Option<()>,
}

impl Target {
    pub fn named(name: &str) -> Option<&'static Target> {
        TARGETS.iter().find(|target| target.name == name)
    }

    /// Panics if the input reveals a bug.
    pub fn accepts(&self, input: &[u8]) -> bool {
        let mut accepted = None;
        let peak = allocation_counter::measure(|| accepted = (self.run)(input)).bytes_max;
        assert!(peak <= HEAP_BYTES_MAX, "allocated {peak} bytes");
        accepted.is_some()
    }
}
