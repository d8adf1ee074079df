//! Processes: starting, pausing and killing them.

use std::any::Any;
use std::cell::Cell;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;

use crate::machine::Machine;
use crate::scheduler::{self, Turn};
use crate::world::{World, world};
use crate::{net, runtime};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Process(pub(crate) usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Running,
    Paused,
    Suspended,
    Exited(i32),
    Killed,
}

impl State {
    pub fn is_alive(self) -> bool {
        matches!(self, State::Running | State::Paused | State::Suspended)
    }
}

pub struct ProcessState {
    name: String,
    pub machine: Machine,
    pub ip: IpAddr,
    pub state: State,
    pub turn: Arc<Turn>,
    pub wake_at_ms: Vec<u64>,
    pub idle_until_ms: u64,
    /// A turn covers one millisecond, so the next one cannot start before this.
    pub earliest_ms: u64,
    /// Tasks with network input. They are woken once the process's clock has caught up.
    pub input: Vec<Waker>,
    /// The state that the process was stopped in since its last turn.
    pub was_stopped: Option<State>,
    /// When tokio's clock was 0, in true time. A suspend moves it.
    pub origin_ms: u64,
    pub origin: Option<tokio::time::Instant>,
    provided: Vec<Arc<dyn Any + Send + Sync>>,
}

impl ProcessState {
    pub fn due_ms(&self) -> u64 {
        let wanted = self.wake_at_ms.iter().copied();
        wanted
            .fold(self.idle_until_ms, u64::min)
            .max(self.earliest_ms)
    }

    pub fn change_state(&mut self, from: State, to: State, now_ms: u64) {
        if self.state == from {
            self.state = to;
            self.was_stopped = Some(from).filter(|from| *from != State::Running);
            self.idle_until_ms = now_ms;
        }
    }
}

thread_local! {
    pub static CURRENT: Cell<Option<Process>> = const { Cell::new(None) };
}

/// Gets a seed, and a function that runs the process.
type Launcher = fn(u64, &mut dyn FnMut());

/// Describes a process to start.
pub struct Command {
    name: String,
    machine: Machine,
    ip: IpAddr,
    provided: Vec<Arc<dyn Any + Send + Sync>>,
    main: runtime::Main,
    launcher: Launcher,
}

impl Command {
    /// The process exits with the code that `main` returns. `ip` must be assigned to the machine.
    pub fn new<F: Future<Output = i32> + 'static>(
        name: impl Into<String>,
        machine: Machine,
        ip: IpAddr,
        main: impl FnOnce() -> F + Send + 'static,
    ) -> Command {
        Command {
            name: name.into(),
            machine,
            ip,
            provided: Vec::new(),
            main: Box::new(|| Box::pin(main())),
            launcher: |_, run| run(),
        }
    }

    /// Makes a value available to the process through `provided`.
    pub fn provide(mut self, value: impl Any + Send + Sync) -> Command {
        self.provided.push(Arc::new(value));
        self
    }

    /// Runs the process's runtime through `launcher`, which may set up thread-local state.
    pub fn launcher(self, launcher: Launcher) -> Command {
        Command { launcher, ..self }
    }

    pub fn spawn(self) -> Process {
        let world = &mut *world();
        let (process, turn) = (Process(world.processes.len()), Arc::new(Turn::default()));
        let (seed, now_ms) = (world.rng.u64(..), world.now_ms);
        world.processes.push(ProcessState {
            name: self.name,
            machine: self.machine,
            ip: self.ip,
            state: State::Running,
            turn: turn.clone(),
            wake_at_ms: Vec::new(),
            idle_until_ms: now_ms,
            earliest_ms: now_ms,
            input: Vec::new(),
            was_stopped: None,
            origin_ms: now_ms,
            origin: None,
            provided: self.provided,
        });
        let (mut main, launcher) = (Some(self.main), self.launcher);
        runtime::spawn_thread(process, seed, move || {
            turn.take();
            launcher(seed, &mut || {
                runtime::run(process, main.take().expect("it is launched once"))
            });
        });
        process
    }
}

impl Process {
    pub fn current() -> Process {
        CURRENT.get().expect("this thread belongs to a process")
    }

    pub fn try_current() -> Option<Process> {
        CURRENT.get()
    }

    pub fn name(self) -> String {
        world().processes[self.0].name.clone()
    }

    pub fn state(self) -> State {
        world().processes[self.0].state
    }

    /// Like SIGKILL. It does not return if a process kills itself.
    pub fn kill(self) {
        end(&mut world(), self, State::Killed);
        if Process::try_current() == Some(self) {
            leave();
        }
    }

    /// Like SIGSTOP.
    pub fn pause(self) {
        self.change_state(State::Running, State::Paused);
    }

    pub fn resume(self) {
        self.change_state(State::Paused, State::Running);
    }

    fn change_state(self, from: State, to: State) {
        let world = &mut *world();
        world.processes[self.0].change_state(from, to, world.now_ms);
    }
}

pub fn end(world: &mut World, process: Process, state: State) {
    if world.processes[process.0].state.is_alive() {
        world.processes[process.0].state = state;
        net::close_sockets(world, process);
    }
}

pub fn exit(code: i32) -> ! {
    end(&mut world(), Process::current(), State::Exited(code));
    leave()
}

fn leave() -> ! {
    scheduler::run_next();
    loop {
        std::thread::park();
    }
}

/// Returns the value of this type that the current process was started with.
pub fn provided<T: Any + Clone>() -> Option<T> {
    let world = world();
    let mut values = world.processes[Process::current().0].provided.iter();
    values.find_map(|value| value.downcast_ref::<T>()).cloned()
}

/// A process's memory limit in bytes, which may change while it runs. 0 means no limit. It is not enforced.
#[derive(Clone, Default)]
pub struct MemoryLimit(Arc<AtomicU64>);

impl MemoryLimit {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}
