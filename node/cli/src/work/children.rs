//! Starts commands, and reaps them and their orphans.
//!
//! A zombie still counts as a member of its process group, and in a container nobody else may reap it. Waiting for any
//! child would take the exit statuses that tokio's `Child` waits for, so this replaces it.

use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard};

use rustix::process::{Pid, WaitOptions, wait};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

type Waiters = HashMap<Pid, oneshot::Sender<ExitStatus>>;

#[derive(Clone, Default)]
pub struct Children(Arc<Mutex<Waiters>>);

impl Children {
    /// From now on, nothing else in this process may wait for a child.
    pub fn reap_all() -> io::Result<Children> {
        // Some sandboxes and emulators reject this. PID 1 gets the orphans anyway.
        let _ = host::os::adopt_orphans();
        let mut exited = signal(SignalKind::child())?;
        let children = Children::default();
        let reaper = children.clone();
        tokio::spawn(async move {
            while exited.recv().await.is_some() {
                reaper.reap();
            }
        });
        Ok(children)
    }

    /// Returns the child, for its id and its pipes, and its exit status.
    pub fn spawn(
        &self,
        command: &mut Command,
    ) -> io::Result<(Child, oneshot::Receiver<ExitStatus>)> {
        // The lock keeps the child from being reaped before it is listed.
        let mut waiters = self.waiters();
        let child = command.spawn()?;
        let (sender, status) = oneshot::channel();
        waiters.insert(Pid::from_child(&child), sender);
        Ok((child, status))
    }

    fn reap(&self) {
        let mut waiters = self.waiters();
        while let Ok(Some((id, status))) = wait(WaitOptions::NOHANG) {
            if let Some(waiter) = waiters.remove(&id) {
                let _ = waiter.send(ExitStatus::from_raw(status.as_raw()));
            }
        }
    }

    fn waiters(&self) -> MutexGuard<'_, Waiters> {
        self.0.lock().expect("no holder panics")
    }
}
