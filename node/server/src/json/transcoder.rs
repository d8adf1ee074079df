//! Parses and writes large JSON off the async threads. They also run Raft, and a burst of large bodies would delay its
//! heartbeats until another member takes over.

use std::num::NonZero;
use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::error::{ApiResult, Problem};

/// This much takes under a millisecond.
const INLINE_BYTES_MAX: usize = 64 << 10;

pub struct Transcoder {
    /// One for every two CPUs, which leaves the others to the async threads and the log.
    threads: Arc<Semaphore>,
}

impl Transcoder {
    pub fn new() -> Transcoder {
        let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
        let threads = Arc::new(Semaphore::new(cpus.div_ceil(2)));
        Transcoder { threads }
    }

    /// Runs `work`, whose input has `bytes`. The caller must hold a permit for that memory, which limits the queue.
    pub async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> ApiResult<T> {
        match bytes {
            ..=INLINE_BYTES_MAX => Ok(work()),
            // Boxed, so that the future of every request stays small.
            _ => Box::pin(self.run_on_thread(work)).await,
        }
    }

    async fn run_on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> ApiResult<T> {
        let thread = self.threads.clone().acquire_owned().await;
        let done = host::thread::spawn_blocking(move || {
            // The work goes on if the client disconnects.
            let _thread = thread;
            work()
        });
        let aborted = |_| Problem::internal("the conversion of JSON was aborted");
        done.await.map_err(aborted)
    }
}
