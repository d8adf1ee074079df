//! The other threads of a process. Each is a coroutine: a task of the process's runtime hands it the turn, and gets
//! it back when the thread waits or ends. A thread must not wait while it holds a lock that another one may want.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::process::Process;
use crate::runtime::spawn_thread;
use crate::scheduler::Turn;
use crate::world::lock;

/// A joined thread that still waits after this many turns depends on a task, which cannot run during the join.
const JOIN_TURNS_MAX: usize = 1_000;

#[derive(Default)]
struct Coroutine {
    own_turn: Turn,
    caller_turn: Turn,
    waker: Mutex<Option<Waker>>,
    is_joined: AtomicBool,
    is_done: AtomicBool,
}

thread_local! {
    static OWN: OnceCell<Arc<Coroutine>> = const { OnceCell::new() };
}

impl Coroutine {
    /// Runs the thread until it waits or ends.
    fn resume(&self) -> Poll<()> {
        if !self.is_done.load(Ordering::Relaxed) {
            self.own_turn.give();
            self.caller_turn.take();
        }
        match self.is_done.load(Ordering::Relaxed) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    }

    fn own() -> Arc<Coroutine> {
        let own = OWN.with(|own| own.get().cloned());
        own.expect("an async task must not block")
    }
}

pub struct JoinHandle<T> {
    coroutine: Arc<Coroutine>,
    result: Arc<Mutex<Option<T>>>,
}

impl<T: Send + 'static> JoinHandle<T> {
    fn new(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
        let (coroutine, result) = (Arc::<Coroutine>::default(), Arc::new(Mutex::new(None)));
        let (own, slot, runtime) = (coroutine.clone(), result.clone(), Handle::current());
        spawn_thread(Process::current(), fastrand::u64(..), move || {
            own.own_turn.take();
            OWN.with(|cell| drop(cell.set(own.clone())));
            let entered = runtime.enter();
            let done = work();
            *lock(&slot) = Some(done);
            drop((entered, slot));
            own.is_done.store(true, Ordering::Relaxed);
            own.caller_turn.give();
        });
        JoinHandle { coroutine, result }
    }

    fn drive(&self) -> impl Future<Output = ()> + use<T> {
        let coroutine = self.coroutine.clone();
        poll_fn(move |context| {
            *lock(&coroutine.waker) = Some(context.waker().clone());
            coroutine.resume()
        })
    }
}

impl<T> JoinHandle<T> {
    /// Runs the thread to its end. No time passes meanwhile.
    pub fn join(self) -> std::thread::Result<T> {
        self.coroutine.is_joined.store(true, Ordering::Relaxed);
        let has_ended = (0..JOIN_TURNS_MAX).any(|_| self.coroutine.resume().is_ready());
        assert!(has_ended, "deadlock: a joined thread waits for a task");
        // Ends the task that drove it.
        if let Some(driver) = lock(&self.coroutine.waker).take() {
            driver.wake();
        }
        Ok(lock(&self.result).take().expect("the thread has ended"))
    }
}

pub fn spawn<T: Send + 'static>(
    _name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let thread = JoinHandle::new(work);
    tokio::spawn(thread.drive());
    Ok(thread)
}

/// Other tasks run before the job starts, and again before its result is seen.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let delay = || crate::sleep(Duration::from_millis(fastrand::u64(..3)));
    tokio::spawn(async move {
        delay().await;
        let thread = JoinHandle::new(work);
        thread.drive().await;
        delay().await;
        lock(&thread.result).take().expect("the job has ended")
    })
}

pub fn block_on<F: Future>(future: F) -> F::Output {
    let (own, mut future) = (Coroutine::own(), pin!(future));
    loop {
        let waker = lock(&own.waker).clone();
        let waker = waker.unwrap_or_else(|| Waker::noop().clone());
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        own.caller_turn.give();
        own.own_turn.take();
    }
}

pub use self::stall as sleep;

/// Blocks this thread as a slow system call would, unless another one joins it. The main thread never stalls.
pub fn stall(duration: Duration) {
    if OWN.with(|own| own.get().is_none()) {
        return;
    }
    let (own, mut slept) = (Coroutine::own(), pin!(crate::sleep(duration)));
    block_on(poll_fn(|context| {
        match own.is_joined.load(Ordering::Relaxed) {
            true => Poll::Ready(()),
            false => slept.as_mut().poll(context),
        }
    }))
}

#[derive(Default)]
pub struct Condvar(Notify);

impl Condvar {
    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    pub fn wait<'a, T>(
        &self,
        mutex: &'a Mutex<T>,
        guard: MutexGuard<'a, T>,
        timeout: Option<Duration>,
    ) -> (MutexGuard<'a, T>, bool) {
        drop(guard);
        let timed_out = block_on(async {
            let Some(timeout) = timeout else {
                self.0.notified().await;
                return false;
            };
            let notified = tokio::time::timeout(timeout, self.0.notified());
            notified.await.is_err()
        });
        (lock(mutex), timed_out)
    }
}
