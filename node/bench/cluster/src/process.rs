//! A child process that is killed on drop.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

use crate::wait::eventually;

pub struct Process(pub Child);

impl Process {
    /// Runs the command, and appends its output to the file `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> Result<Process> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?);
        let child = command.stderr(log).spawn();
        let child = child.with_context(|| format!("cannot run {:?}", command.get_program()))?;
        Ok(Process(child))
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Sends SIGKILL and waits for the exit. Does nothing if the process has exited.
    pub fn kill(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    pub async fn exit(&mut self, limit: Duration) -> Result<ExitStatus> {
        let exited = async || self.0.try_wait()?.context("it still runs");
        eventually("a process to exit", limit, exited).await
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
