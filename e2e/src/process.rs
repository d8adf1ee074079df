//! Runs subprocesses. An error includes the command and its output.

use anyhow::{Context, Result, bail};
use std::ffi::{OsStr, OsString};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Debian keeps system tools in directories that are not in an ordinary user's PATH.
const SYSTEM_DIRS: &[&str] = &["/usr/local/sbin", "/usr/sbin", "/sbin"];

const TICKS_A_SECOND: f64 = 100.0;

tokio::task_local! {
    static IN_BACKGROUND: ();
}

/// Runs work whose commands get only the CPU time that nothing else wants, and show their output only at their end.
pub async fn in_background<T>(work: impl Future<Output = T>) -> T {
    IN_BACKGROUND.scope((), work).await
}

fn is_in_background() -> bool {
    IN_BACKGROUND.try_get().is_ok()
}

/// Returns the user's PATH followed by the system directories.
pub fn search_path() -> OsString {
    let own = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&own).chain(SYSTEM_DIRS.iter().map(Into::into));
    std::env::join_paths(dirs).expect("PATH entries contain no separator")
}

/// Returns the time since this process started. It includes compile time, because `cargo run` execs the binary.
pub fn age() -> Result<Duration> {
    let (own, machine) = (
        std::fs::read_to_string("/proc/self/stat")?,
        std::fs::read_to_string("/proc/uptime")?,
    );
    // The second field is the binary's name in brackets. The 22nd is its start, in ticks since the machine's boot.
    let fields = own.rsplit(')').next().unwrap_or_default();
    let started = fields.split_whitespace().nth(19);
    let started: f64 = started.context("/proc/self/stat is short")?.parse()?;
    let up = machine.split_whitespace().next();
    let up: f64 = up.context("/proc/uptime is empty")?.parse()?;
    Ok(Duration::from_secs_f64(
        (up - started / TICKS_A_SECOND).max(0.0),
    ))
}

pub fn find(name: &str) -> Option<std::path::PathBuf> {
    std::env::split_paths(&search_path())
        .map(|dir| dir.join(name))
        .find(|file| file.is_file())
}

/// Builds a command for a binary with arguments. `output` and `feed` run it to its end.
pub fn program(
    name: impl AsRef<OsStr>,
    arguments: impl IntoIterator<Item: AsRef<OsStr>>,
) -> Command {
    let mut command = Command::new(&name);
    if is_in_background() {
        command = Command::new("nice");
        command.arg("-n19").arg(name);
    }
    command
        .args(arguments)
        .env("PATH", search_path())
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

/// Runs a command to its end. Returns its standard output, or an error with both outputs if it failed.
pub async fn output(command: &mut Command) -> Result<String> {
    let shown = show(command);
    let done = command
        .output()
        .await
        .with_context(|| format!("start {shown}"))?;
    finished(&shown, done)
}

/// Runs a command that shows its own progress on the inherited stdout and stderr.
pub async fn succeeded(command: &mut Command) -> Result<()> {
    if is_in_background() {
        eprint!("{}", output(command).await?);
        return Ok(());
    }
    let shown = show(command);
    let status = command
        .status()
        .await
        .with_context(|| format!("start {shown}"))?;
    if !status.success() {
        bail!("{shown} failed ({status}): see above");
    }
    Ok(())
}

/// Does the same as `output`, with `input` on standard input.
pub async fn feed(command: &mut Command, input: &str) -> Result<String> {
    let shown = show(command);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("start {shown}"))?;
    let mut pipe = child.stdin.take().expect("standard input was just piped");
    let (written, done) = tokio::join!(
        async move { pipe.write_all(input.as_bytes()).await },
        child.wait_with_output()
    );
    let text = finished(&shown, done?)?;
    written.with_context(|| format!("write to {shown}"))?;
    Ok(text)
}

/// Runs a line that is split at spaces, so no argument may contain one. Returns its standard output.
pub async fn run(line: &str) -> Result<String> {
    let mut words = line.split_whitespace();
    output(&mut program(words.next().unwrap_or_default(), words)).await
}

/// Runs each line like `run`, and stops at the first failure.
pub async fn run_lines(lines: &str) -> Result<()> {
    for line in lines.lines() {
        run(line).await?;
    }
    Ok(())
}

fn finished(shown: &str, done: std::process::Output) -> Result<String> {
    let text = String::from_utf8_lossy(&done.stdout).into_owned();
    if done.status.success() {
        return Ok(text);
    }
    let errors = String::from_utf8_lossy(&done.stderr);
    bail!(
        "`{shown}` failed ({}):\n{text}{}",
        done.status,
        errors.trim_end()
    )
}

fn show(command: &Command) -> String {
    let command = command.as_std();
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let mut text = words
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ");
    if text.len() > 300 {
        text.truncate(text.floor_char_boundary(300));
        text.push('…');
    }
    text
}
