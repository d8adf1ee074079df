//! Polls each branch of a task only when that branch was woken.
//!
//! A task has one waker, so it normally polls all of its branches on every wake-up, and a branch that wakes another
//! goes through the scheduler. For an HTTP/2 connection and its streams, that costs more than a request does.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

/// Consecutive polls before yielding to other tasks.
const POLLS_MAX: usize = 8;

const IDLE: u8 = 0;
const WOKEN: u8 = 1;
const RUNNING: u8 = 2;

struct BranchWaker {
    state: AtomicU8,
    task: Mutex<Waker>,
}

impl BranchWaker {
    fn task(&self) -> MutexGuard<'_, Waker> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for BranchWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, Ordering::AcqRel) == IDLE {
            self.task().wake_by_ref();
        }
    }
}

/// A waker of its own for one future, stream or channel within a task.
pub struct Branch {
    shared: Arc<BranchWaker>,
    waker: Waker,
    /// A copy of the task's waker, which can be compared without the lock.
    task: Waker,
}

impl Default for Branch {
    fn default() -> Branch {
        let shared = Arc::new(BranchWaker {
            state: AtomicU8::new(WOKEN),
            task: Mutex::new(Waker::noop().clone()),
        });
        Branch {
            waker: Waker::from(shared.clone()),
            task: Waker::noop().clone(),
            shared,
        }
    }
}

impl Branch {
    /// Calls `poll` unless it was pending and has not been woken since. Calls it again while it wakes itself. Every
    /// call must poll the same source, and that source must keep its waker between calls.
    #[inline(always)]
    pub fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        if !self.task.will_wake(cx.waker()) {
            self.move_to(cx.waker());
        }
        match self.shared.state.load(Ordering::Acquire) {
            IDLE => Poll::Pending,
            _ => self.run(cx, poll),
        }
    }

    #[cold]
    fn move_to(&mut self, task: &Waker) {
        self.task = task.clone();
        self.shared.task().clone_from(task);
    }

    fn run<T>(
        &self,
        cx: &mut Context<'_>,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let state = &self.shared.state;
        for _ in 0..POLLS_MAX {
            // A swap, unlike a store, also sees what the latest waker has written.
            state.swap(RUNNING, Ordering::AcqRel);
            if let Poll::Ready(output) = poll(&mut Context::from_waker(&self.waker)) {
                return Poll::Ready(output);
            }
            let rest = state.compare_exchange(RUNNING, IDLE, Ordering::AcqRel, Ordering::Acquire);
            if rest.is_ok() {
                return Poll::Pending;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// [`poll`](Self::poll) as a future, for `select!`.
    pub fn next<T>(
        &mut self,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> impl Future<Output = T> {
        poll_fn(move |cx| self.poll(cx, &mut poll))
    }

    /// Makes the next `poll` run, after a change that wakes nothing, such as a push to `FuturesUnordered`.
    pub fn mark_woken(&mut self) {
        self.shared.state.swap(WOKEN, Ordering::AcqRel);
    }
}

/// Runs a future as a [`Branch`].
pub async fn until_quiet<F: Future>(future: F) -> F::Output {
    let (mut future, mut branch) = (pin!(future), Branch::default());
    poll_fn(|cx| branch.poll(cx, |cx| future.as_mut().poll(cx))).await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::mpsc;

    use super::*;

    #[test]
    fn a_branch_is_polled_only_when_it_was_woken_or_ready() {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (mut branch, mut polls) = (Branch::default(), 0);
        let mut poll = || {
            let received = branch.poll(&mut Context::from_waker(Waker::noop()), |cx| {
                polls += 1;
                receiver.poll_recv(cx)
            });
            (received, polls)
        };
        assert_eq!(poll(), (Poll::Pending, 1));
        assert_eq!(poll(), (Poll::Pending, 1));
        sender.send('a').unwrap();
        sender.send('b').unwrap();
        assert_eq!(poll(), (Poll::Ready(Some('a')), 2));
        assert_eq!(poll(), (Poll::Ready(Some('b')), 3));
        assert_eq!(poll(), (Poll::Pending, 4));
        assert_eq!(poll(), (Poll::Pending, 4));
    }

    /// Two branches of one task bounce numbers between them while other threads send more.
    #[tokio::test(flavor = "multi_thread")]
    async fn no_wake_up_is_lost_between_branches_or_threads() {
        const EACH: u64 = 20_000;
        let (to_first, mut first) = mpsc::unbounded_channel::<u64>();
        let (to_second, mut second) = mpsc::unbounded_channel::<u64>();
        let senders: Vec<_> = (0..3)
            .map(|_| {
                let to_first = to_first.clone();
                std::thread::spawn(move || (0..EACH).for_each(|_| to_first.send(3).unwrap()))
            })
            .collect();
        let branches = async move {
            let forward = async {
                while let Some(left) = first.recv().await {
                    to_second.send(left).unwrap();
                }
            };
            let count = async {
                let mut done = 0;
                while done < 3 * EACH {
                    match second.recv().await.unwrap() {
                        0 => done += 1,
                        left => to_first.send(left - 1).unwrap(),
                    }
                }
            };
            tokio::select! {
                () = until_quiet(forward) => {}
                () = until_quiet(count) => {}
            }
        };
        let done = tokio::spawn(until_quiet(branches));
        tokio::time::timeout(Duration::from_secs(60), done)
            .await
            .expect("a wake was lost")
            .unwrap();
        senders
            .into_iter()
            .for_each(|sender| sender.join().unwrap());
    }
}
