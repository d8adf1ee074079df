//! The arguments of `taskstore task`, and the values that they describe.

use std::io::Read;
use std::path::PathBuf;

use anyhow::Context;
use bytes::Bytes;
use clap::{Args, Subcommand};
use jiff::{Span, Timestamp, Zoned};
use taskstore_api::v1;

use crate::cli::output::columns::Columns;
use crate::cli::fields::flags::{Fields, Options, Request, names};

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Creates a task. The same again, with its id, creates no second task.
    Create(Create),
    /// Claims tasks: they are leased to you until you settle them or the lease runs out.
    Claim(Request<v1::ClaimRequest>),
    /// Settles a claimed task as done.
    Complete(Request<v1::CompleteRequest>),
    /// Settles a claimed task as failed. The task is tried again unless this was its last attempt.
    Fail(Request<v1::FailRequest>),
    /// Gives a claimed task back untouched, now or for later.
    Release(Request<v1::ReleaseRequest>),
    /// Starts the lease of a claimed task anew.
    Extend(Request<v1::ExtendRequest>),
    /// Runs tasks now. A discarded or cancelled one starts anew with all its attempts.
    Run(Targets),
    /// Keeps tasks from running. A worker that has one loses its lease.
    Cancel(Targets),
    /// Forgets tasks at once, whatever their state is. Their ids are free again.
    Delete(Targets),
    /// Shows a task.
    Get {
        #[command(flatten)]
        of: Request<v1::GetRequest>,
        /// Also shows the payload and the result.
        #[arg(long)]
        full: bool,
    },
    /// Shows the tasks of a queue.
    List {
        #[command(flatten)]
        of: Request<v1::ListRequest>,
        #[command(flatten)]
        columns: Columns<v1::Task>,
        /// Also shows payloads and results.
        #[arg(long, conflicts_with = "columns")]
        full: bool,
    },
    /// Counts the tasks of a queue.
    Stats(Request<v1::QueueStatsRequest>),
}

/// Tasks by their ids, or all that match.
#[derive(Debug, Clone, Args)]
pub struct Targets {
    /// Ids of the tasks.
    #[arg(required_unless_present = "queue", conflicts_with_all = names::<v1::Filter>())]
    pub ids: Vec<String>,
    #[command(flatten)]
    pub filter: Fields<v1::Filter>,
    /// Only tasks that were finished since then: 24h, 7d, or a time such as 2026-01-31T08:00Z.
    #[arg(long, requires = "queue", conflicts_with = "ids", value_parser = moment_ms)]
    pub since: Option<u64>,
}

/// Reads a time, or a duration until now, as milliseconds since 1970.
fn moment_ms(text: &str) -> Result<u64, &'static str> {
    let ago = || {
        let span = text.parse::<Span>().ok()?;
        Some(Zoned::now().checked_sub(span).ok()?.timestamp())
    };
    let moment = text.parse::<Timestamp>().ok().or_else(ago);
    let ms = moment.and_then(|moment| u64::try_from(moment.as_millisecond()).ok());
    ms.ok_or("must be a duration such as 24h, or a time such as 2026-01-31T08:00Z")
}

#[derive(Debug, Clone, Args)]
pub struct Create {
    /// Name of the queue, which needs no setup.
    pub queue: String,
    #[command(flatten)]
    pub payload: Payload,
    #[command(flatten)]
    pub task: Fields<v1::NewTask>,
}

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub struct Payload {
    /// The text that the worker gets.
    #[arg(long, value_name = "TEXT")]
    pub payload: Option<String>,
    /// File with the payload, or `-` for the standard input.
    #[arg(long, value_name = "FILE")]
    pub payload_file: Option<PathBuf>,
}

impl Options for v1::NewTask {
    type Of = Self;
    const WITHOUT: &[&str] = &["payload"];
}

impl Options for v1::Filter {
    type Of = Self;
    const WITHOUT: &[&str] = &["finished_from_ms"];
    const NEEDED: Option<&str> = Some("queue");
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
                .context("cannot read the standard input")?;
            return Ok(bytes.into());
        }
        let read = std::fs::read(&file);
        Ok(read
            .with_context(|| format!("cannot read the file {}", file.display()))?
            .into())
    }
}

#[cfg(test)]
mod tests {
    use clap::Command;
    use clap::error::ErrorKind;

    use super::*;

    #[test]
    fn tasks_are_named_or_searched_for_and_not_both() {
        let words = "x one --queue mail,x one --state running,x one --since 24h,x --state running";
        let refused = words.split(',').map(|words| {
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
            refused.map(|error| error.kind()).collect::<Vec<_>>(),
            expected
        );
    }
}
