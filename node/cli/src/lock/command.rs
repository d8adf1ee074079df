//! Runs the command under the lock: forwards signals, and terminates it when the lock is lost.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::signals::Signals;
use super::{LockArgs, SIGNAL_BASE, descendants, guard};
use settings::duration;

/// How long a signal waits for a command that is still being started.
const SPAWN_TIMEOUT: Duration = Duration::from_secs(1);

pub enum Outcome {
    /// The exit code, in the shell's convention.
    Exited(i32),
    /// The command and its descendants were terminated.
    LockLost,
}

/// Builds the guard process, which runs the command.
pub fn guarded(args: &LockArgs) -> io::Result<Command> {
    let mut command = Command::new(host::os::own_binary()?);
    let lease = duration::format(duration::ms(args.lease));
    command
        .arg0("taskstore")
        .args(["lock", "--guard-of", &getpid().as_raw_pid().to_string()])
        .args(["--lease", &lease, "--"])
        .arg(&args.name)
        .args(&args.command)
        // The guard must survive a kill of this process group.
        .process_group(0);
    Ok(command)
}

/// Waits for the command. If `lost` resolves first, terminates it and its descendants.
pub async fn run(
    mut guarded: Command,
    signals: &mut Signals,
    lost: impl Future<Output = ()>,
    lease: Duration,
) -> io::Result<Outcome> {
    // If the guard is killed, its descendants are reparented to this process.
    host::os::adopt_orphans()?;
    let child = guarded.spawn()?;
    let id = child.id().and_then(|id| Pid::from_raw(id as i32));
    let mut running = Running {
        guard: id.expect("a process has an id until it was waited for"),
        child,
        is_terminating: false,
    };
    let status = tokio::select! {
        status = running.wait(signals) => status?,
        () = lost => {
            running.terminate(signals, lease).await?;
            return Ok(Outcome::LockLost);
        }
    };
    // A shell killed by a signal leaves its children running, and so does a killed guard.
    if running.is_terminating || status.code().is_none() {
        descendants::terminate(getpid(), guard::grace(lease)).await;
    }
    let by_signal = || SIGNAL_BASE + status.signal().unwrap_or(0);
    Ok(Outcome::Exited(status.code().unwrap_or_else(by_signal)))
}

struct Running {
    child: Child,
    guard: Pid,
    /// Whether a termination signal has arrived.
    is_terminating: bool,
}

impl Running {
    /// Asks the guard to terminate the command, and does so itself if the guard is stopped or dead.
    async fn terminate(&mut self, signals: &mut Signals, lease: Duration) -> io::Result<()> {
        eprintln!("taskstore: lock lost; terminating the command");
        let _ = kill_process(self.guard, guard::LOST);
        let limit = guard::grace(lease) + lease / 24;
        let _ = timeout(limit, self.wait(signals)).await;
        descendants::terminate(getpid(), Duration::ZERO).await;
        Ok(())
    }

    /// Forwards signals until the command exits.
    async fn wait(&mut self, signals: &mut Signals) -> io::Result<ExitStatus> {
        let on_terminal = guard::on_terminal();
        loop {
            let signal = tokio::select! {
                biased;
                signal = signals.next() => signal,
                status = self.child.wait() => return status,
            };
            self.is_terminating |= ![Signal::USR1, Signal::USR2].contains(&signal);
            let is_from_terminal = [Signal::INT, Signal::QUIT].contains(&signal);
            if on_terminal && is_from_terminal {
                continue;
            }
            let Ok(command) = timeout(SPAWN_TIMEOUT, self.command()).await else {
                continue;
            };
            let sent = match on_terminal {
                true => kill_process(command, signal),
                false => kill_process_group(command, signal),
            };
            if let Err(error) = sent {
                eprintln!("taskstore: cannot send {signal:?} to the command: {error}");
            }
        }
    }

    async fn command(&self) -> Pid {
        loop {
            match descendants::first_child(self.guard) {
                Some(command) => return command,
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    }
}
