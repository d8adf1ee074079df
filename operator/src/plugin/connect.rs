//! Implements `kubectl taskstore run` and `ui`, which reach a store through a tunnel, with its default token.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::Session;
use super::tunnel::Tunnel;

/// They would make a client expect TLS from the tunnel.
const TLS_VARIABLES: [&str; 3] = [
    "TASKSTORE_CA_FILE",
    "TASKSTORE_CERTIFICATE_FILE",
    "TASKSTORE_KEY_FILE",
];

/// Runs a command that finds the store in its environment, and returns its exit code.
pub async fn run(session: &Session, command: &[OsString]) -> Result<ExitCode> {
    let (program, arguments) = command.split_first().context("name a command")?;
    let tunnel = Tunnel::open(session, 0).await?;
    // The terminal also interrupts the command, which may need the store in order to shut down.
    let _interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let token = tempfile::NamedTempFile::new()?;
    std::fs::write(&token, &tunnel.token)?;
    let mut command = Command::new(program);
    for name in TLS_VARIABLES {
        command.env_remove(name);
    }
    command
        .args(arguments)
        .env("TASKSTORE_ENDPOINTS", format!("http://{}", tunnel.address))
        .env("TASKSTORE_TOKEN_FILE", token.path())
        .kill_on_drop(true);
    let spawned = command.spawn();
    let mut child = spawned.with_context(|| format!("run {}", program.display()))?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let pid = pid.context("the command has no process id")?;
    let mut serving = std::pin::pin!(tunnel.serve());
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            _ = terminate.recv() => kill_process(pid, Signal::TERM)?,
            error = &mut serving => return Err(error),
        }
    };
    let code = status.code().or(status.signal().map(|it| 128 + it));
    Ok(code
        .and_then(|it| u8::try_from(it).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Serves the web UI until the process is stopped. The link has the token in its fragment, which browsers do not send.
pub async fn ui(session: &Session, port: u16) -> Result<ExitCode> {
    let tunnel = Tunnel::open(session, port).await?;
    let token = String::from_iter(url::form_urlencoded::byte_serialize(
        tunnel.token.as_bytes(),
    ));
    println!(
        "Open this link, and keep it secret. Press Ctrl-C to stop.\nhttp://{}/ui/#token={token}",
        tunnel.address
    );
    Err(tunnel.serve().await)
}
