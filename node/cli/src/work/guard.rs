//! A second process, which terminates the running commands if the worker is killed. Otherwise they would run beside
//! the next attempts of their tasks.
//!
//! The worker writes a line to the guard's stdin for each process group: its id when it starts, and the negated id when
//! it has ended. The pipe closes however the worker exits.

use std::collections::HashSet;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{ChildStdin, Command, ExitCode, Stdio};
use std::sync::Arc;

use rustix::process::Pid;
use tokio::task::JoinSet;

use super::children::Children;
use super::command::terminate;
use super::signals::StopSignals;

pub const COMMAND: &str = "work-guard";

pub struct Guard(Arc<ChildStdin>);

/// The guard knows of a process group for as long as this exists.
pub struct Guarded {
    pipe: Arc<ChildStdin>,
    group: Pid,
}

impl Guard {
    pub fn start(children: &Children) -> io::Result<Guard> {
        let mut command = Command::new(host::os::own_binary()?);
        command
            .arg0("taskstore")
            .arg(COMMAND)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // It must survive a kill of the worker's process group.
            .process_group(0);
        let (child, _) = children.spawn(&mut command)?;
        Ok(Guard(Arc::new(child.stdin.expect("it is piped"))))
    }

    pub fn watch(&self, group: Pid) -> Guarded {
        send(&self.0, group.as_raw_pid());
        Guarded {
            pipe: self.0.clone(),
            group,
        }
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        send(&self.pipe, -self.group.as_raw_pid());
    }
}

/// A short write to a pipe is atomic. If the guard was killed, tasks still run.
fn send(mut pipe: &ChildStdin, number: i32) {
    let _ = pipe.write_all(format!("{number}\n").as_bytes());
}

pub async fn run() -> anyhow::Result<ExitCode> {
    // A stop signal for all processes of a service leaves the guard running while the worker drains.
    let _ignored = StopSignals::listen()?;
    let mut groups = HashSet::new();
    for line in io::stdin().lines() {
        match line?.parse::<i32>()? {
            started @ 1.. => groups.insert(started),
            ended => groups.remove(&-ended),
        };
    }
    let running = groups.into_iter().filter_map(Pid::from_raw);
    JoinSet::from_iter(running.map(terminate)).join_all().await;
    Ok(ExitCode::SUCCESS)
}
