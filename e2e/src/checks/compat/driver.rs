//! Calls the Python, TypeScript and Go clients of a checkout through their drivers. The conformance suite's README
//! describes the protocol.

use crate::build::drivers::SUITE;
use crate::build::go::MODULE;
use crate::build::go::go;
use crate::build::{python, typescript};
use crate::process::{output, program};
use anyhow::{Context, Result, bail};
use serde::Deserialize;
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};

/// The queue of every call.
pub const QUEUE: &str = "mail";
/// How long a client retries a call.
const DEADLINE: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug)]
pub enum Client {
    Python,
    TypeScript,
    Go,
}

impl Client {
    pub const ALL: [Client; 3] = [Self::Python, Self::TypeScript, Self::Go];

    /// Builds the driver, and returns its command. It may be in `scratch`.
    pub async fn driver(self, checkout: &Path, scratch: &Path) -> Result<Command> {
        Ok(match self {
            Self::Python => {
                let script = checkout.join(SUITE).join("drivers/python_driver.py");
                let mut python = program("python3", [script]);
                python
                    .env("PYTHONPATH", checkout.join(python::PACKAGE).join("src"))
                    .env("PYTHONDONTWRITEBYTECODE", "1");
                python
            }
            Self::TypeScript => {
                let package = typescript::built_from(checkout).await?;
                program("node", [package.join("dist/conformance/driver.js")])
            }
            Self::Go => {
                let mut build = go(["build", "-o"]);
                build.arg(scratch).arg("./internal/driver");
                output(build.current_dir(checkout.join(MODULE))).await?;
                program(scratch.join("driver"), [""; 0])
            }
        })
    }
}

/// What the client did with a call.
#[derive(Debug)]
pub enum Outcome {
    Returned(Value),
    Failed(ClientError),
    /// It logged the awaited text, and is still trying.
    Logged,
}

#[derive(Debug, Deserialize)]
pub struct ClientError {
    pub reason: String,
    pub message: String,
}

#[derive(Deserialize)]
struct Event {
    event: String,
    #[serde(default)]
    value: Value,
    error: Option<ClientError>,
}

/// A running driver, which is killed on drop.
pub struct Driver {
    _process: Child,
    commands: ChildStdin,
    events: Lines<BufReader<ChildStdout>>,
    log: Lines<BufReader<ChildStderr>>,
}

impl Driver {
    pub fn start(mut command: Command, address: &str, namespace: &str) -> Result<Driver> {
        let mut process = command
            .env("TASKSTORE_ENDPOINTS", address)
            .env("TASKSTORE_NAMESPACE", namespace)
            .env("DRIVER_DEADLINE_MS", DEADLINE.as_millis().to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let log = process.stderr.take().context("the driver has no log")?;
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (commands, events) = pipes.context("the driver has no pipes")?;
        Ok(Driver {
            _process: process,
            commands,
            events: BufReader::new(events).lines(),
            log: BufReader::new(log).lines(),
        })
    }

    /// Waits for the call's response, or until the client logs `awaited`.
    pub async fn call(&mut self, command: &Value, awaited: Option<&str>) -> Result<Outcome> {
        let mut command = command.clone();
        (command["n"], command["queue"]) = (1.into(), QUEUE.into());
        let line = format!("{command}\n");
        self.commands.write_all(line.as_bytes()).await?;
        let outcome = tokio::time::timeout(2 * DEADLINE, self.outcome(awaited)).await;
        outcome.with_context(|| format!("no response to {command}"))?
    }

    async fn outcome(&mut self, awaited: Option<&str>) -> Result<Outcome> {
        loop {
            tokio::select! {
                biased;
                Ok(Some(line)) = self.log.next_line() => match awaited {
                    Some(text) if line.contains(text) => return Ok(Outcome::Logged),
                    _ => eprintln!("{line}"),
                },
                line = self.events.next_line() => {
                    let Some(line) = line? else { bail!("the driver has exited") };
                    let event: Event = serde_json::from_str(&line)?;
                    if event.event == "response" {
                        return Ok(event.error.map_or(Outcome::Returned(event.value), Outcome::Failed));
                    }
                }
            }
        }
    }
}
