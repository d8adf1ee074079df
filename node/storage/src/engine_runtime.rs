//! The runtime that openraft runs on: tokio's, with cheaper channels.

mod mpsc;
mod watch;

use std::time::Duration;

use openraft::TokioRuntime;
use openraft_rt::AsyncRuntime;

#[derive(Debug)]
pub struct EngineRuntime<R = TokioRuntime>(R);

impl<R: AsyncRuntime> AsyncRuntime for EngineRuntime<R> {
    type Mpsc = mpsc::Channel;
    type Watch = watch::Channel;

    type JoinError = R::JoinError;
    type JoinHandle<T: Send + 'static> = R::JoinHandle<T>;
    type Sleep = R::Sleep;
    type Instant = R::Instant;
    type TimeoutError = R::TimeoutError;
    type Timeout<T, F: Future<Output = T> + Send> = R::Timeout<T, F>;
    type ThreadLocalRng = R::ThreadLocalRng;
    type Oneshot = R::Oneshot;
    type Mutex<T: Send + 'static> = R::Mutex<T>;

    fn spawn<F>(future: F) -> Self::JoinHandle<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        R::spawn(future)
    }

    fn sleep(duration: Duration) -> R::Sleep {
        R::sleep(duration)
    }

    fn sleep_until(deadline: R::Instant) -> R::Sleep {
        R::sleep_until(deadline)
    }

    fn timeout<T, F: Future<Output = T> + Send>(limit: Duration, future: F) -> R::Timeout<T, F> {
        R::timeout(limit, future)
    }

    fn timeout_at<T, F: Future<Output = T> + Send>(at: R::Instant, future: F) -> R::Timeout<T, F> {
        R::timeout_at(at, future)
    }

    fn is_panic(error: &R::JoinError) -> bool {
        R::is_panic(error)
    }

    fn thread_rng() -> R::ThreadLocalRng {
        R::thread_rng()
    }

    fn new(threads: usize) -> Self {
        EngineRuntime(R::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_passes_openrafts_runtime_suite() {
        openraft_rt::testing::Suite::<super::EngineRuntime>::test_all();
    }
}
