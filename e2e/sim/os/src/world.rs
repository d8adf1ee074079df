//! The state of the whole simulation, and the digest of everything that has happened in it.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::machine::MachineState;
use crate::net::Network;
use crate::process::{Command, ProcessState};
use crate::scheduler;

static WORLD: OnceLock<Mutex<World>> = OnceLock::new();

pub struct World {
    /// True time since the start of the run.
    pub now_ms: u64,
    pub rng: fastrand::Rng,
    pub machines: Vec<MachineState>,
    pub processes: Vec<ProcessState>,
    pub network: Network,
    digest: DefaultHasher,
}

impl World {
    pub fn note(&mut self, event: impl Hash) {
        (self.now_ms, event).hash(&mut self.digest);
    }
}

/// Never contended, because only one thread runs. It must be released before the thread yields.
pub fn world() -> MutexGuard<'static, World> {
    lock(WORLD.get().expect("the simulation has been booted"))
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the simulation with the process that `first` describes, and returns at once.
pub fn boot(seed: u64, first: impl FnOnce() -> Command) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let initial = World {
        now_ms: 0,
        network: Network::new(&mut rng),
        rng,
        machines: Vec::new(),
        processes: Vec::new(),
        digest: DefaultHasher::new(),
    };
    assert!(WORLD.set(Mutex::new(initial)).is_ok(), "booted twice");
    first().spawn();
    scheduler::run_next();
}

/// Adds an event to the digest.
pub fn note(event: impl Hash) {
    world().note(event);
}

/// Two runs of a seed have the same digest at the same time.
pub fn digest() -> u64 {
    world().digest.finish()
}
