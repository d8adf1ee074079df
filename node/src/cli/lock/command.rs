//! Runs the command under the lock: passes signals on to it, and has it ended when the lock is lost.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group, set_child_subreaper};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::signals::Signals;
use super::{BY_SIGNAL, LockArgs, descendants, guard};
use crate::cli::fields::duration;

/// How long a signal waits for a command that is still being started.
const START: Duration = Duration::from_secs(1);

/// How the command ended.
pub enum Ended {
    /// The command ended with this exit code, as shells tell it.
    With(i32),
    /// The lock was lost before, and all that the command had started was ended.
    Lost,
}

/// Returns the process that runs the command of these arguments.
pub fn guarded(args: &LockArgs) -> Command {
    let mut command = Command::new("/proc/self/exe");
    let lease = duration::exact(duration::ms(args.lease));
    command
        .arg0("taskstore")
        .args(["lock", "--guard-of", &getpid().as_raw_pid().to_string()])
        .args(["--lease", &lease, "--"])
        .arg(&args.name)
        .args(&args.command)
        // Whoever kills the whole group of this process leaves the guard alive.
        .process_group(0);
    command
}

/// Runs the command to its end. Once `lost` resolves, all that it has started is ended.
pub async fn run(
    mut guarded: Command,
    signals: &mut Signals,
    lost: impl Future<Output = ()>,
    lease: Duration,
) -> io::Result<Ended> {
    // If the guard is killed, its descendants come here.
    set_child_subreaper(Some(getpid()))?;
    let child = guarded.spawn()?;
    let id = child.id().and_then(|id| Pid::from_raw(id as i32));
    let mut running = Running {
        guard: id.expect("a process has an id until it was waited for"),
        child,
        is_told_to_end: false,
    };
    let status = tokio::select! {
        status = running.end(signals) => status?,
        () = lost => {
            running.lose(signals, lease).await?;
            return Ok(Ended::Lost);
        }
    };
    // A shell that a signal ends leaves its programs running, and so does a guard that was killed.
    if running.is_told_to_end || status.code().is_none() {
        descendants::end(getpid(), guard::grace(lease)).await;
    }
    let by_signal = || BY_SIGNAL + status.signal().unwrap_or(0);
    Ok(Ended::With(status.code().unwrap_or_else(by_signal)))
}

struct Running {
    child: Child,
    guard: Pid,
    /// Whether a signal has come that asks programs to end.
    is_told_to_end: bool,
}

impl Running {
    /// Tells the guard to end the command, and ends the command itself if the guard was stopped or killed.
    async fn lose(&mut self, signals: &mut Signals, lease: Duration) -> io::Result<()> {
        eprintln!("taskstore: the lock is lost; the command is ended");
        let _ = kill_process(self.guard, guard::LOST);
        let patience = guard::grace(lease) + lease / 24;
        let _ = timeout(patience, self.end(signals)).await;
        descendants::end(getpid(), Duration::ZERO).await;
        Ok(())
    }

    /// Waits for the command's end, and passes signals on until then.
    async fn end(&mut self, signals: &mut Signals) -> io::Result<ExitStatus> {
        let on_terminal = guard::on_terminal();
        loop {
            let signal = tokio::select! {
                biased;
                signal = signals.next() => signal,
                status = self.child.wait() => return status,
            };
            self.is_told_to_end |= ![Signal::USR1, Signal::USR2].contains(&signal);
            let is_from_terminal = [Signal::INT, Signal::QUIT].contains(&signal);
            if on_terminal && is_from_terminal {
                continue;
            }
            let Ok(command) = timeout(START, self.command()).await else {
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
