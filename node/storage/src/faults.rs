//! Lets a test plant a bug in the state machine: a member that differs, or an entry that crashes members.

use std::sync::OnceLock;

use state::State;
use state::commands::Entry;

static PLANTED: OnceLock<fn(&State, &mut Entry)> = OnceLock::new();

/// Runs `fault` on the applying thread before each entry, with the state that precedes it. Only `src/bin/faulty.rs`
/// and the simulator may call this.
pub fn plant(fault: fn(&State, &mut Entry)) {
    let _ = PLANTED.set(fault);
}

pub(crate) fn trigger(state: &State, entry: &mut Entry) {
    if let Some(fault) = PLANTED.get() {
        fault(state, entry);
    }
}
