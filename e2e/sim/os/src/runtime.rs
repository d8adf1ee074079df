//! The main thread of a process: it runs a paused tokio runtime, one millisecond per turn.

use std::pin::Pin;
use std::task::Waker;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::process::{CURRENT, Process, State, exit};
use crate::scheduler;
use crate::world::world;

pub type Main = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = i32>>> + Send>;

/// That of a real main thread.
const STACK_BYTES: usize = 8 << 20;

pub fn spawn_thread(process: Process, seed: u64, body: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let started = thread.spawn(move || {
        CURRENT.set(Some(process));
        fastrand::seed(seed);
        body()
    });
    started.expect("a thread can be started");
}

pub fn run(process: Process, main: Main) {
    LocalSet::new().block_on(&paused_runtime(), async {
        let origin = Instant::now();
        let turn = {
            let world = &mut *world();
            let state = &mut world.processes[process.0];
            (state.origin, state.origin_ms) = (Some(origin), world.now_ms);
            state.turn.clone()
        };
        tokio::task::spawn_local(async { exit(main().await) });
        loop {
            // The paused clock advances only once every task is idle.
            sleep(Duration::from_millis(1)).await;
            scheduler::run_next();
            turn.take();
            catch_up(process, origin).await;
            let input = std::mem::take(&mut world().processes[process.0].input);
            input.into_iter().for_each(Waker::wake);
        }
    })
}

/// Advances the process's clock to the present.
async fn catch_up(process: Process, origin: Instant) {
    let (behind, was_stopped) = {
        let world = &mut *world();
        let state = &mut world.processes[process.0];
        let behind_ms = world.now_ms - state.origin_ms - origin.elapsed().as_millis() as u64;
        if state.was_stopped == Some(State::Suspended) {
            state.origin_ms += behind_ms;
        }
        (Duration::from_millis(behind_ms), state.was_stopped.take())
    };
    match was_stopped {
        Some(State::Suspended) => {}
        Some(_) => jump(behind).await,
        None if behind.is_zero() => {}
        None => sleep_until(Instant::now() + behind).await,
    }
}

#[cfg(tokio_unstable)]
fn paused_runtime() -> Runtime {
    let seed = tokio::runtime::RngSeed::from_bytes(&fastrand::u64(..).to_le_bytes());
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let builder = builder.enable_time().start_paused(true).rng_seed(seed);
    builder.build().expect("a runtime without I/O can be built")
}

#[cfg(tokio_unstable)]
async fn jump(by: Duration) {
    tokio::time::advance(by).await
}

#[cfg(not(tokio_unstable))]
fn paused_runtime() -> Runtime {
    unreachable!("only `cargo sim` can start a process")
}

#[cfg(not(tokio_unstable))]
async fn jump(_: Duration) {}
