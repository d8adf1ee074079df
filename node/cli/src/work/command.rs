//! Runs the command for one task, in a process group of its own.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{env, io};

use anyhow::{Context, ensure};
use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use taskstore_api::{Busy, Failure, v1};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::sync::{Notify, OwnedSemaphorePermit, oneshot};
use tokio::time::{sleep, timeout};

use super::children::Children;
use super::guard::Guard;
use super::metadata;
use super::reply::{Output, PAUSE_GROUP, Reply};

/// From `sysexits.h`.
const EX_DATAERR: i32 = 65;
const EX_UNAVAILABLE: i32 = 69;
/// From SIGTERM to SIGKILL. With the default grace period, it fits in the 30 s that Kubernetes gives a pod.
const KILL_AFTER: Duration = Duration::from_secs(3);
/// How long a background process may keep the output open after the command has exited.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct CommandLine {
    program: PathBuf,
    arguments: Vec<OsString>,
    children: Children,
    guard: Guard,
}

impl CommandLine {
    pub fn new(words: &[OsString]) -> anyhow::Result<CommandLine> {
        let (program, arguments) = words.split_first().context("no command")?;
        let is_executable = |file: &Path| file.is_file() && access(file, Access::EXEC_OK).is_ok();
        let is_found = match program.as_encoded_bytes().contains(&b'/') {
            true => is_executable(program.as_ref()),
            false => env::var_os("PATH").is_none_or(|path| {
                env::split_paths(&path).any(|dir| is_executable(&dir.join(program)))
            }),
        };
        ensure!(
            is_found,
            "cannot run {program:?}: not found, or not executable"
        );
        let children = Children::reap_all()?;
        Ok(CommandLine {
            program: program.into(),
            arguments: arguments.into(),
            guard: Guard::start(&children).context("cannot start the guard process")?,
            children,
        })
    }

    /// Dropping the future terminates the command. `held` is dropped once it has exited.
    pub async fn run(&self, task: &v1::Task, held: (OwnedSemaphorePermit, Busy)) -> Reply {
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .envs(metadata::variables(task))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let (child, status) = match self.children.spawn(&mut command) {
            Ok(spawned) => spawned,
            Err(error) => {
                return Reply::unavailable(format!("cannot run {:?}: {error}", self.program));
            }
        };
        let group = Pid::from_child(&child);
        let guarded = self.guard.watch(group);
        let (mut sender, reply) = oneshot::channel();
        let payload = task.payload.clone();
        tokio::spawn(async move {
            let mut running = pin!(communicate(child, status, &payload));
            tokio::select! {
                reply = &mut running => {
                    let _ = sender.send(reply.unwrap_or_else(|error| Reply::Failed(error.into())));
                    terminate(group).await;
                }
                // The pipes stay open, so that the command can print while it cleans up.
                () = sender.closed() => {
                    let _ = tokio::join!(terminate(group), running);
                }
            }
            drop((guarded, held));
        });
        reply.await.expect("the spawned task does not panic")
    }
}

async fn communicate(
    child: Child,
    status: oneshot::Receiver<ExitStatus>,
    payload: &[u8],
) -> io::Result<Reply> {
    let (Some(stdin), Some(stdout), Some(stderr)) = (child.stdin, child.stdout, child.stderr)
    else {
        unreachable!("all three are piped");
    };
    let mut stdin = ChildStdin::from_std(stdin)?;
    let (stdout, stderr) = (
        ChildStdout::from_std(stdout)?,
        ChildStderr::from_std(stderr)?,
    );
    let (mut out, mut err) = (Output::default(), Output::default());
    let pipes = async {
        // A command need not read its payload.
        let feed = async move { stdin.write_all(payload).await.or(Ok(())) };
        tokio::try_join!(
            feed,
            capture(stdout, &mut out, tokio::io::sink()),
            capture(stderr, &mut err, tokio::io::stderr())
        )
    };
    let has_exited = Notify::new();
    let exit = async {
        let status = status.await.map_err(io::Error::other);
        has_exited.notify_one();
        status
    };
    let output = async {
        let late = async {
            has_exited.notified().await;
            sleep(OUTPUT_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            closed = pipes => closed.map(drop),
            () = late => Ok(()),
        }
    };
    let (status, ()) = tokio::try_join!(exit, output)?;
    Ok(reply(status, out, err))
}

async fn capture(
    mut pipe: impl AsyncRead + Unpin,
    output: &mut Output,
    mut log: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut chunk = Vec::with_capacity(16 << 10);
    while pipe.read_buf(&mut chunk).await? > 0 {
        output.push(&chunk);
        // A closed log must not fail the task.
        let _ = log.write_all(&chunk).await;
        chunk.clear();
    }
    Ok(())
}

fn reply(status: ExitStatus, stdout: Output, stderr: Output) -> Reply {
    let summary = match status.code() {
        Some(0) => return Reply::Done(stdout),
        Some(code) => format!("exit code {code}"),
        None => format!("killed by signal {}", status.signal().unwrap_or(0)),
    };
    let pause = stdout.last_line_as_header(PAUSE_GROUP);
    // Without a php.ini, PHP prints its errors to stdout.
    let error = if stderr.is_empty() { stdout } else { stderr }.into_error(&summary);
    match status.code() {
        Some(EX_UNAVAILABLE) => Reply::Unavailable {
            reason: error,
            retry_after: None,
            pause,
        },
        code => Reply::Failed(Failure {
            discard: code == Some(EX_DATAERR),
            ..Failure::new(error)
        }),
    }
}

/// Returns at once if the group is empty.
pub async fn terminate(group: Pid) {
    let _ = kill_process_group(group, Signal::TERM);
    let empty = async {
        while test_kill_process_group(group).is_ok() {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(KILL_AFTER, empty).await.is_err() {
        let _ = kill_process_group(group, Signal::KILL);
    }
}
