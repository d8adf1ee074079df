//! Polls a future again immediately when it wakes itself. Going through the scheduler would add latency, and often
//! wake another thread.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use crate::locked;

/// Consecutive polls before yielding to other tasks.
const POLLS_MAX: usize = 8;

struct LocalWaker {
    is_running: AtomicBool,
    is_woken: AtomicBool,
    task: Mutex<Waker>,
}

impl Wake for LocalWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        if !self.is_running.load(Ordering::SeqCst) {
            locked(&self.task).wake_by_ref();
        }
    }
}

/// Runs a future whose branches wake each other, such as an HTTP/2 connection and its streams.
pub async fn until_quiet<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let local = Arc::new(LocalWaker {
        is_running: AtomicBool::new(false),
        is_woken: AtomicBool::new(false),
        task: Mutex::new(Waker::noop().clone()),
    });
    let waker = Waker::from(local.clone());
    poll_fn(|cx| {
        locked(&local.task).clone_from(cx.waker());
        local.is_running.store(true, Ordering::SeqCst);
        for _ in 0..POLLS_MAX {
            local.is_woken.store(false, Ordering::SeqCst);
            if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return Poll::Ready(output);
            }
            if !local.is_woken.load(Ordering::SeqCst) {
                break;
            }
        }
        local.is_running.store(false, Ordering::SeqCst);
        // A wake-up while `is_running` was set was not forwarded to the task.
        if local.is_woken.load(Ordering::SeqCst) {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::mpsc;

    use super::*;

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
                () = forward => {}
                () = count => {}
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
