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

    /// Queues a job that nobody waits for.
    pub fn submit(&self, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let jobs = self.jobs.as_ref().ok_or_else(|| self.stopped())?;
        jobs.send(Box::new(job)).map_err(|_| self.stopped())
    }

    /// Runs a job after all earlier ones.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (reply, done) = oneshot::channel();
        self.submit(move || {
            // The send fails if the caller stopped waiting.
            let _ = reply.send(job());
        })?;
        done.await.map_err(|_| self.stopped())?
    }

    fn stopped(&self) -> io::Error {
        io::Error::other(format!("the {} has stopped", self.name))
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
