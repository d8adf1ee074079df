//! The process between `taskstore lock` and the command. It terminates the command and its descendants when the lock is
//! lost or `taskstore lock` is killed.

use std::io::{self, ErrorKind, IsTerminal};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, getpgid, getpid, getppid, wait};
use tokio::signal::unix::{SignalKind, signal};

use super::signals::Signals;
use super::{LockArgs, NOT_EXECUTABLE, NOT_FOUND, SIGNAL_BASE, code, descendants};

/// Notifies the guard that the lock is lost. It also arrives when `taskstore lock` dies.
pub const LOST: Signal = host::os::SPARE_SIGNAL;

/// Runs the command and returns its exit code, in the shell's convention.
pub async fn run(args: LockArgs, holder: Pid) -> anyhow::Result<ExitCode> {
    // The holder forwards signals to the command, so the guard catches and ignores them.
    let _signals = Signals::listen()?;
    let mut lost = signal(SignalKind::from_raw(LOST.as_raw()))?;
    let mut child_exited = signal(SignalKind::child())?;
    host::os::adopt_orphans()?;
    host::os::signal_on_parent_exit(LOST)?;
    if getppid() != Some(holder) {
        return Ok(code(SIGNAL_BASE + LOST.as_raw()));
    }
    let (program, arguments) = args.command.split_first().expect("clap requires a command");
    let mut command = Command::new(program);
    command.args(arguments).process_group(match on_terminal() {
        true => getpgid(Some(holder))?.as_raw_pid(),
        false => 0,
    });
    let child = match command.spawn() {
        Ok(child) => Pid::from_child(&child),
        Err(error) => return Ok(spawn_failed(Path::new(program), &error)),
    };
    loop {
        if let Some(status) = reap(child)? {
            return Ok(code(status));
        }
        tokio::select! {
            _ = child_exited.recv() => {}
            _ = lost.recv() => break,
        }
    }
    descendants::terminate(getpid(), grace(args.lease)).await;
    Ok(code(SIGNAL_BASE + Signal::TERM.as_raw()))
}

/// On a terminal, the command joins the foreground process group, so that it can read input and gets Ctrl-C. Elsewhere
/// it has its own group, so that signals also reach its descendants.
pub fn on_terminal() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}

/// The time between SIGTERM and SIGKILL. It must be shorter than the third of the lease that remains when the lock
/// counts as lost.
pub fn grace(lease: Duration) -> Duration {
    lease / 4
}

/// Reaps exited children, including adopted ones. Returns the command's exit code if it is among them.
fn reap(command: Pid) -> io::Result<Option<i32>> {
    while let Some((id, status)) = wait(WaitOptions::NOHANG)? {
        if id == command {
            let by_signal = || SIGNAL_BASE + status.terminating_signal().unwrap_or(0);
            return Ok(Some(status.exit_status().unwrap_or_else(by_signal)));
        }
    }
    Ok(None)
}

fn spawn_failed(program: &Path, error: &io::Error) -> ExitCode {
    eprintln!("taskstore: cannot run {}: {error}", program.display());
    match error.kind() {
        ErrorKind::NotFound => NOT_FOUND.into(),
        _ => NOT_EXECUTABLE.into(),
    }
}
