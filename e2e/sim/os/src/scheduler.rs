//! Advances time, and picks the process that runs next.
//!
//! tokio does not tell when its next timer is due. So a process runs when it has input, when a `sleep` of this crate
//! ends, and otherwise every few milliseconds, to catch up with its timers. To the others, that is scheduling jitter.

use std::ops::Range;
use std::sync::{Condvar, Mutex, PoisonError};

use crate::net;
use crate::process::{ProcessState, State};
use crate::world::{World, lock, world};

const IDLE_MS: Range<u64> = 10..30;

/// Blocks a thread until it is its turn.
#[derive(Default)]
pub struct Turn {
    is_given: Mutex<bool>,
    given: Condvar,
}

impl Turn {
    pub fn give(&self) {
        *lock(&self.is_given) = true;
        self.given.notify_one();
    }

    pub fn take(&self) {
        let waited = self.given.wait_while(lock(&self.is_given), |it| !*it);
        *waited.unwrap_or_else(PoisonError::into_inner) = false;
    }
}

/// Gives the turn to the next process. The caller must then do nothing until it has a turn again.
pub fn run_next() {
    let turn = next(&mut world()).turn.clone();
    turn.give();
}

fn next(world: &mut World) -> &mut ProcessState {
    loop {
        let running = world.processes.iter().enumerate();
        let running = running.filter(|(_, process)| process.state == State::Running);
        let first = running.map(|(index, it)| (it.due_ms(), index)).min();
        let (due_ms, index) = first.expect("the first process never stops");
        if net::deliver_next(world, due_ms) {
            continue;
        }
        world.now_ms = world.now_ms.max(due_ms);
        let (now_ms, idle_ms) = (world.now_ms, world.rng.u64(IDLE_MS));
        let process = &mut world.processes[index];
        process.wake_at_ms.retain(|at_ms| *at_ms > now_ms);
        process.idle_until_ms = now_ms + idle_ms;
        process.earliest_ms = now_ms + 1;
        return process;
    }
}
