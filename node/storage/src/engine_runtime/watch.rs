//! A watch channel for few receivers.
//!
//! tokio's spreads its receivers over eight lists, and each send visits all of them. openraft sends on a dozen watch
//! channels per entry, mostly to one receiver or none, and that took a tenth of a leader's instructions.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::task::{Context, Poll, Waker};

use openraft_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use slab::Slab;

pub struct Channel;

impl Watch for Channel {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: Send + Sync>(value: T) -> (Sender<T>, Receiver<T>) {
        let shared = Arc::new(Shared {
            value: RwLock::new(value),
            version: AtomicU64::new(0),
            is_closed: AtomicBool::new(false),
            senders: AtomicUsize::new(1),
            receivers: AtomicUsize::new(0),
            waiters: Mutex::default(),
        });
        (Sender(shared.clone()), Receiver::new(shared, 0))
    }
}

struct Shared<T> {
    value: RwLock<T>,
    /// Rises under the value's write lock.
    version: AtomicU64,
    is_closed: AtomicBool,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    waiters: Mutex<Waiters>,
}

#[derive(Default)]
struct Waiters {
    /// Rises whenever the wakers are taken, which invalidates their keys.
    round: u64,
    wakers: Slab<Waker>,
}

impl<T> Shared<T> {
    fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn waiters(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wake_all(&self) {
        let mut waiters = self.waiters();
        if waiters.wakers.is_empty() {
            return;
        }
        waiters.round += 1;
        let wakers = std::mem::take(&mut waiters.wakers);
        drop(waiters);
        wakers.into_iter().for_each(|(_, waker)| waker.wake());
    }
}

pub struct Sender<T>(Arc<Shared<T>>);

impl<T: Send + Sync> WatchSender<Channel, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        // The old value is dropped outside the lock.
        let mut value = value;
        self.send_if_modified(|old| {
            std::mem::swap(old, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write().unwrap_or_else(PoisonError::into_inner);
        if !modify(&mut value) {
            return false;
        }
        self.0.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.wake_all();
        true
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver::new(self.0.clone(), self.0.version.load(SeqCst))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, SeqCst);
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.is_closed.store(true, SeqCst);
            self.0.wake_all();
        }
    }
}

pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen: u64,
    /// The round and the key of this receiver's waker.
    waiting: Option<(u64, usize)>,
}

impl<T> Receiver<T> {
    fn new(shared: Arc<Shared<T>>, seen: u64) -> Receiver<T> {
        shared.receivers.fetch_add(1, SeqCst);
        Receiver {
            shared,
            seen,
            waiting: None,
        }
    }

    fn poll_changed(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvError>> {
        // A sender takes this lock after its change, so it either sees the waker or has made the change visible.
        let mut waiters = self.shared.waiters();
        // Read first, so that the last value is never missed.
        let is_closed = self.shared.is_closed.load(SeqCst);
        let version = self.shared.version.load(SeqCst);
        if std::mem::replace(&mut self.seen, version) != version {
            return Poll::Ready(Ok(()));
        }
        if is_closed {
            return Poll::Ready(Err(RecvError(())));
        }
        match self.waiting {
            Some((round, key)) if round == waiters.round => {
                waiters.wakers[key].clone_from(cx.waker());
            }
            _ => self.waiting = Some((waiters.round, waiters.wakers.insert(cx.waker().clone()))),
        }
        Poll::Pending
    }
}

impl<T: Send + Sync> WatchReceiver<Channel, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        poll_fn(|cx| self.poll_changed(cx))
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.read();
        self.seen = self.shared.version.load(SeqCst);
        value
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver::new(self.shared.clone(), self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, SeqCst);
        if let Some((round, key)) = self.waiting {
            let mut waiters = self.shared.waiters();
            if waiters.round == round {
                waiters.wakers.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_dropped_receiver_leaves_no_waker() {
        let (sender, receiver) = Channel::channel(0);
        for _ in 0..3 {
            assert!(receiver.clone().changed().now_or_never().is_none());
        }
        assert!(sender.0.waiters().wakers.is_empty());
    }

    #[test]
    fn no_change_is_lost_between_threads() {
        const LAST: u32 = 20_000;
        let ((ping, mut pinged), (pong, mut ponged)) = (Channel::channel(0), Channel::channel(0));
        let echo = std::thread::spawn(move || {
            while futures::executor::block_on(pinged.changed()).is_ok() {
                pong.send(*pinged.borrow_watched()).unwrap();
            }
        });
        for number in 1..=LAST {
            ping.send(number).unwrap();
            futures::executor::block_on(ponged.changed()).unwrap();
            assert_eq!(*ponged.borrow_watched(), number);
        }
        drop(ping);
        echo.join().unwrap();
    }
}
