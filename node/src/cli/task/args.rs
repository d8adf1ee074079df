//! The arguments of `taskstore task`.

use std::io::Read;
use std::path::PathBuf;

use anyhow::Context;
use bytes::Bytes;
use clap::{Args, Subcommand};
use taskstore_api::v1;

use crate::cli::fields::duration;
use crate::cli::fields::flags::{Fields, Flags, Request};
use crate::cli::output::columns::Columns;

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Create a task. With --id, the command is idempotent.
    Create(Create),
    /// Claim tasks. They are leased to you until you settle them or the lease expires.
    Claim(Request<v1::ClaimRequest>),
    /// Complete a claimed task.
    Complete(Request<v1::CompleteRequest>),
    /// Fail a claimed task. It is retried with backoff, or discarded (dead-lettered) after its last attempt.
    Fail(Request<v1::FailRequest>),
    /// Return a claimed task to its queue without using an attempt.
    Release(Request<v1::ReleaseRequest>),
    /// Extend the lease of a claimed task, and optionally report progress.
    Extend(Request<v1::ExtendRequest>),
    /// Retry (redrive) discarded or cancelled tasks with their attempts reset, or run delayed tasks now.
    #[command(alias = "run")]
    Retry(Targets),
    /// Cancel tasks. A running task loses its lease.
    Cancel(Targets),
    /// Delete tasks in any state. Their ids can be reused.
    Delete(Targets),
    /// Show a task.
    Get {
        #[command(flatten)]
        of: Request<v1::GetRequest>,
        /// Include the payload and the result.
        #[arg(long)]
        full: bool,
    },
    /// List the tasks of a queue.
    List {
        #[command(flatten)]
        of: Request<v1::ListRequest>,
        #[command(flatten)]
        columns: Columns<v1::Task>,
        /// Include payloads and results.
        #[arg(long, conflicts_with = "columns")]
        full: bool,
    },
    /// Show a queue's task counts.
    Stats(Request<v1::QueueStatsRequest>),
}

/// Selects tasks by id or by filter.
#[derive(Debug, Clone, Args)]
pub struct Targets {
    /// Task ids.
    #[arg(required_unless_present = "queue")]
    pub ids: Vec<String>,
    #[command(flatten)]
    pub filter: Fields<v1::Filter>,
    /// Only tasks that finished since then: an age such as 24h, or a timestamp such as 2026-01-31T08:00Z.
    #[arg(long, value_name = "TIME", requires = "queue", conflicts_with = "ids")]
    #[arg(value_parser = duration::parse_past)]
    pub since: Option<u64>,
}

#[derive(Debug, Clone, Args)]
pub struct Create {
    /// Queue name. A queue is created on first use.
    pub queue: String,
    #[command(flatten)]
    pub payload: Payload,
    #[command(flatten)]
    pub task: Fields<v1::NewTask>,
}

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub struct Payload {
    /// Payload, as text.
    #[arg(long, value_name = "TEXT")]
    pub payload: Option<String>,
    /// File with the payload, or `-` for stdin.
    #[arg(long, value_name = "FILE")]
    pub payload_file: Option<PathBuf>,
}

impl Flags for v1::NewTask {
    type Of = Self;
    const OMITTED: &[&str] = &["payload"];
}

impl Flags for v1::Filter {
    type Of = Self;
    const OMITTED: &[&str] = &["finished_from_ms"];
    const REQUIRES: Option<&str> = Some("queue");
    const CONFLICTS_WITH: &[&str] = &["ids"];
}

impl Payload {
    pub fn read(self) -> anyhow::Result<Bytes> {
        let Some(file) = self.payload_file else {
            return Ok(self.payload.unwrap_or_default().into());
        };
        if file.as_os_str() == "-" {
            let mut bytes = Vec::new();
            std::io::stdin()
                .read_to_end(&mut bytes)
                .context("cannot read stdin")?;
            return Ok(bytes.into());
        }
        let read = std::fs::read(&file).map(Bytes::from);
        read.with_context(|| format!("cannot read {}", file.display()))
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;
    use clap::error::ErrorKind;

    use super::*;

    #[test]
    fn ids_and_filters_are_mutually_exclusive() {
        let words = "x one --queue mail,x one --state running,x one --since 24h,x --state running";
        let errors = words.split(',').map(|words| {
            let command = Targets::augment_args(Command::new("x"));
            command.try_get_matches_from(words.split(' ')).unwrap_err()
        });
        let conflict = ErrorKind::ArgumentConflict;
        let expected = [
            conflict,
            conflict,
            conflict,
            ErrorKind::MissingRequiredArgument,
        ];
        assert_eq!(
            errors.map(|error| error.kind()).collect::<Vec<_>>(),
            expected
        );
    }
}
