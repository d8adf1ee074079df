//! Lets a task go on as long as its parts wake each other. Through the scheduler each such wake would cost a round
//! there, and often that of another thread.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use crate::locked;

/// Rounds after which other tasks get their turn.
const ROUNDS_MAX: usize = 8;

struct Signal {
    is_running: AtomicBool,
    is_woken: AtomicBool,
    task: Mutex<Waker>,
}

impl Wake for Signal {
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

/// Runs a future whose parts wake each other.
pub async fn until_quiet<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let signal = Arc::new(Signal {
        is_running: AtomicBool::new(false),
        is_woken: AtomicBool::new(false),
        task: Mutex::new(Waker::noop().clone()),
    });
    let waker = Waker::from(signal.clone());
    poll_fn(|of_task| {
        locked(&signal.task).clone_from(of_task.waker());
        signal.is_running.store(true, Ordering::SeqCst);
        for _ in 0..ROUNDS_MAX {
            signal.is_woken.store(false, Ordering::SeqCst);
            if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return Poll::Ready(output);
            }
            if !signal.is_woken.load(Ordering::SeqCst) {
                break;
            }
        }
        signal.is_running.store(false, Ordering::SeqCst);
        // A wake that came while `is_running` was still set has not reached the task.
        if signal.is_woken.load(Ordering::SeqCst) {
            of_task.waker().wake_by_ref();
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

    /// Two parts of one task pass a number to and fro, and threads send others.
    #[tokio::test(flavor = "multi_thread")]
    async fn no_wake_is_lost_between_parts_or_from_other_threads() {
        const EACH: u64 = 20_000;
        let (to_first, mut first) = mpsc::unbounded_channel::<u64>();
        let (to_second, mut second) = mpsc::unbounded_channel::<u64>();
        let senders: Vec<_> = (0..3)
            .map(|_| {
                let to_first = to_first.clone();
                std::thread::spawn(move || (0..EACH).for_each(|_| to_first.send(3).unwrap()))
            })
            .collect();
        let parts = async move {
            let passes = async {
                while let Some(left) = first.recv().await {
                    to_second.send(left).unwrap();
                }
            };
            let counts = async {
                let mut done = 0;
                while done < 3 * EACH {
                    match second.recv().await.unwrap() {
                        0 => done += 1,
                        left => to_first.send(left - 1).unwrap(),
                    }
                }
            };
            tokio::select! {
                () = passes => {}
                () = counts => {}
            }
        };
        let done = tokio::spawn(until_quiet(parts));
        tokio::time::timeout(Duration::from_secs(60), done)
            .await
            .expect("a wake was lost")
            .unwrap();
        senders
            .into_iter()
            .for_each(|sender| sender.join().unwrap());
    }
}
