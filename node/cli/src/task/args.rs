//! The arguments of `taskstore task`.

use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use clap::{ArgGroup, Args, Subcommand};
use serde::de::IgnoredAny;
use taskstore_api::v1;

use super::filter::Filter;
use crate::fields::flags::{Fields, Flags, Request};
use crate::fields::time::{self, Start};
use crate::output::columns::Columns;
use settings::duration;

const RETRY_HELP: &str =
    "Without --state, --error or --fingerprint, --queue selects only discarded tasks.";
const DELETE_HELP: &str = "--since selects only finished tasks, and so does --before without --state, --error or --fingerprint. See --include-unfinished.

A delete spares the steps of running and stuck workflows. See --force.";
const FAILURES_HELP: &str = "To retry the tasks of one cause: `taskstore task retry --queue QUEUE --fingerprint FINGERPRINT`, with the same filter options";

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
    /// Retry (redrive) discarded or cancelled tasks with their attempts reset, or run retrying and delayed tasks now.
    #[command(after_help = RETRY_HELP)]
    Retry(Targets),
    /// Create a copy of a task, optionally with another payload. It has no parent, unique key, delay or expiration.
    Rerun {
        /// Task id.
        id: String,
        #[command(flatten)]
        payload: Payload,
        /// Do not ask. In a terminal, the command asks before it copies a step of a workflow.
        #[arg(long, short)]
        yes: bool,
    },
    /// Cancel tasks. A running task loses its lease. A workflow step is cancelled with the steps before it.
    Cancel(Targets),
    /// Delete tasks in any state. Their ids can be reused.
    #[command(after_help = DELETE_HELP)]
    Delete {
        /// Delete the whole workflow of each step, even a running or stuck one. Its cleanup steps do not run.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        on: Targets,
    },
    /// Show a task.
    #[command(alias = "show")]
    Get {
        #[command(flatten)]
        of: Request<v1::GetRequest>,
        /// Include the payload and the result.
        #[arg(long)]
        full: bool,
    },
    /// List the tasks of a queue, in creation order.
    List(List),
    /// Count a queue's retrying and dead-lettered tasks by cause, the most common first.
    #[command(after_help = FAILURES_HELP)]
    Failures {
        /// Queue name.
        queue: String,
        /// List the causes with the most recent failures first.
        #[arg(long)]
        newest_first: bool,
        #[command(flatten)]
        columns: Columns<v1::FailureGroup>,
        #[command(flatten)]
        filter: Filter,
    },
    /// Show a queue's task counts.
    Stats(Request<v1::QueueStatsRequest>),
}

#[derive(Debug, Clone, Args)]
pub struct List {
    /// Queue name.
    pub queue: String,
    /// List the most recently created tasks first.
    #[arg(long)]
    pub newest_first: bool,
    /// Maximum number of tasks, up to 1000.
    #[arg(long, value_name = "NUMBER", default_value_t = limits::PAGE_SIZE_DEFAULT as u32)]
    pub page_size: u32,
    /// Continue after the page that printed this token.
    #[arg(long, value_name = "TOKEN", default_value = "")]
    pub page_token: String,
    #[command(flatten)]
    pub columns: Columns<v1::Task>,
    /// Include payloads, results and whole errors.
    #[arg(long, conflicts_with = "columns")]
    pub full: bool,
    #[command(flatten)]
    pub filter: Filter,
}

/// Selects tasks by id or by filter.
#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("target").args(["ids", "queue"]).required(true))]
#[command(mut_group("Filter", |filter| filter.conflicts_with("ids")))]
pub struct Targets {
    /// Task ids.
    pub ids: Vec<String>,
    /// Instead of ids: all tasks in this queue that match the filter options.
    #[arg(long)]
    pub queue: Option<String>,
    /// Confirm that `cancel` or `delete` applies to the whole queue. It is required without filter options.
    #[arg(long, conflicts_with = "ids")]
    pub all: bool,
    /// With --queue: count the tasks that would change, and change nothing.
    #[arg(long, conflicts_with = "ids")]
    pub dry_run: bool,
    /// Do not ask. Only `delete --queue` asks, in a terminal, before it deletes unfinished tasks.
    #[arg(long, short)]
    pub yes: bool,
    /// Let --since and --before select unfinished tasks too, by their last failure or else their creation.
    #[arg(long, conflicts_with = "ids")]
    pub include_unfinished: bool,
    #[command(flatten)]
    pub filter: Filter,
}

#[derive(Debug, Clone, Args)]
pub struct Create {
    /// Queue name. A queue is created on first use.
    pub queue: String,
    #[command(flatten)]
    pub payload: Payload,
    /// Delay before the task may start.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub delay: Option<Duration>,
    /// Earliest start: a timestamp such as 2026-01-31T08:00Z, or a delay such as 10m.
    #[arg(long, value_name = "TIME", value_parser = time::parse_start, conflicts_with = "delay")]
    pub not_before: Option<Start>,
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
    const OMITTED: &[&str] = &["payload", "waits_with", "delay_ms", "not_before_ms"];
}

impl Payload {
    /// Invalid JSON is only a warning, because the store takes any bytes.
    pub fn read_as(self, content_type: &str) -> anyhow::Result<Bytes> {
        let is_given = self.is_given();
        let payload = self.read()?;
        if is_given
            && server::json::is_json(content_type)
            && let Err(error) = serde_json::from_slice::<IgnoredAny>(&payload)
        {
            eprintln!(
                "warning: the content type is {content_type}, but the payload is not valid JSON: {error}"
            );
        }
        Ok(payload)
    }

    pub fn is_given(&self) -> bool {
        self.payload.is_some() || self.payload_file.is_some()
    }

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
