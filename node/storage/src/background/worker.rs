//! A thread that runs jobs one after another.

use std::io;

use host::thread::{self, JoinHandle, block_on};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use super::on_panic::OnPanic;

type Job = Box<dyn FnOnce() + Send>;

/// The handle of the thread. Dropping it waits until all jobs are done and the thread has ended.
pub struct Worker {
    name: &'static str,
    jobs: Option<UnboundedSender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    /// Starts the thread, which first calls `begin`. If a job panics, `panicked` is called and
    /// the thread ends.
    pub fn start(
        name: &'static str,
        begin: impl FnOnce() + Send + 'static,
        panicked: impl FnMut() + Send + 'static,
    ) -> io::Result<Worker> {
        let (jobs, mut incoming) = unbounded_channel::<Job>();
        let thread = thread::spawn(name, move || {
            let _guard = OnPanic(panicked);
            begin();
            while let Some(job) = block_on(incoming.recv()) {
                job();
            }
        })?;
        Ok(Worker {
            name,
            jobs: Some(jobs),
            thread: Some(thread),
        })
    }

    /// Runs a job after all earlier ones.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (reply, done) = oneshot::channel();
        let job: Job = Box::new(move || {
            // The send fails if the caller stopped waiting.
            let _ = reply.send(job());
        });
        let ended = || io::Error::other(format!("the {} has stopped", self.name));
        let jobs = self.jobs.as_ref().ok_or_else(ended)?;
        jobs.send(job).map_err(|_| ended())?;
        done.await.map_err(|_| ended())?
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // A panic was already reported through `panicked`.
            drop(thread.join());
        }
    }
}
