//! The `taskstore` command line. The operator passes the arguments of `member` and `test-restore`, so they must stay
//! stable.
//!
//! It is a crate of its own so that images can optimise it for size, and the rest of the binary for speed.

/// Shadows the standard macro, which panics when stdout is a closed pipe.
macro_rules! println {
    ($($args:tt)*) => { $crate::output::stdout_line(format_args!($($args)*)) };
}

/// Shadows the standard macro, which panics when stderr is a closed pipe.
macro_rules! eprintln {
    ($($args:tt)*) => { $crate::output::stderr_line(format_args!($($args)*)) };
}

pub mod apply;
pub mod backup;
pub mod bench;
mod completions;
pub mod connection;
mod declared;
pub mod dev;
mod fields;
pub mod lock;
pub mod member;
mod members;
pub mod namespace;
mod output;
pub mod queue;
pub mod record;
pub mod restore;
pub mod schedule;
pub mod task;
pub mod test_restore;
mod work;
pub mod workers;
mod workflow;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use rustix::fs::Mode;
use rustix::process::umask;
use taskstore_api::CallError;

use self::connection::{ClientArgs, ClientOptions};
use self::fields::typed;
use app::args::MemberArgs;

/// A replicated task queue and key-value store.
#[derive(Debug, Parser)]
#[command(name = "taskstore", version, about, after_help = GETTING_STARTED)]
#[command(mut_subcommands = with_common_settings)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 success, 1 rejected or failed, 2 invalid arguments";
const RECORD_EXIT_CODES: &str = "\
Exit codes: 0 success, 1 record not found or condition not met, 2 failed or invalid arguments";

const GETTING_STARTED: &str = "\
Getting started:
  taskstore dev                                   run a local store until Ctrl-C
  taskstore task create mail --payload hello      in another terminal
  taskstore work mail -- wc -c                    run a command for each task
  taskstore task list mail";

/// Allows flag values that start with a dash, as in `--payload -5`, and hides empty defaults.
fn with_common_settings(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| {
        let has_value = arg.get_action().takes_values() && !arg.is_positional();
        let is_empty = arg.get_default_values() == [""];
        let allows_dash = has_value || arg.is_allow_hyphen_values_set();
        let hides_default = is_empty || arg.is_hide_default_value_set();
        arg.allow_hyphen_values(allows_dash)
            .hide_default_value(hides_default)
    });
    command.mut_subcommands(with_common_settings)
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a durable single-member store for development, without TLS.
    Dev(dev::DevArgs),
    /// Create, claim, settle, retry and inspect tasks.
    #[command(after_help = EXIT_CODES)]
    Task(ClientArgs<task::Action>),
    /// Inspect, retry, cancel and delete workflows.
    #[command(after_help = EXIT_CODES)]
    Workflow(ClientArgs<workflow::Action>),
    /// Configure, pause, inspect and delete queues.
    #[command(after_help = EXIT_CODES)]
    Queue(ClientArgs<queue::Action>),
    /// Compare the load of namespaces, and delete those that a split has moved.
    #[command(after_help = EXIT_CODES)]
    Namespace(ClientArgs<namespace::Action>),
    /// Run a worker that starts a command, or sends an HTTP POST, for each task.
    Work(Box<work::WorkArgs>),
    /// List workers and their running tasks.
    #[command(after_help = EXIT_CODES)]
    Workers(workers::WorkersArgs),
    /// List the members of the store, with their roles and status.
    #[command(after_help = EXIT_CODES)]
    Members(ClientOptions),
    /// Apply queue settings and schedules from YAML files.
    #[command(after_help = EXIT_CODES)]
    Apply(apply::ApplyArgs),
    /// Read, write and watch key-value records.
    #[command(after_help = RECORD_EXIT_CODES)]
    Record(ClientArgs<record::Action>),
    /// Manage cron and interval schedules.
    #[command(after_help = EXIT_CODES)]
    Schedule(ClientArgs<schedule::Action>),
    /// Run a command while holding a distributed lock.
    Lock(lock::LockArgs),
    /// Create, list, verify and delete backups in object storage.
    Backup(backup::BackupArgs),
    /// Restore a backup or a point in time, or run a standby, in a local data directory for `taskstore dev`.
    Restore(restore::RestoreArgs),
    /// Benchmark a local three-member store, or an existing store.
    Bench(bench::BenchArgs),
    /// Print a shell completion script.
    #[command(after_help = "Example: `source <(taskstore completions bash)`")]
    Completions {
        /// Target shell.
        shell: Shell,
    },
    /// Run one member of a cluster. Used by the operator.
    Member(Box<MemberArgs>),
    /// Run a restore test and write a report. Used by the operator.
    TestRestore(test_restore::TestRestoreArgs),
    /// Started by `taskstore work`.
    #[command(name = work::guard::COMMAND, hide = true)]
    WorkGuard,
}

pub fn main() -> ExitCode {
    let words = command_first(std::env::args_os().collect());
    let mut parser = Cli::command();
    let parsed = parser.try_get_matches_from_mut(words).and_then(|matches| {
        typed::remember(&parser, &matches);
        Cli::from_arg_matches(&matches)
    });
    let command = parsed.unwrap_or_else(|error| error.exit()).command;
    output::catch_stdout_error(|| run(command))
}

/// Moves the command ahead of any client options, as in `taskstore -n shop task list mail`. They cannot be global:
/// `backup` has an `--endpoint` of its own.
fn command_first(mut words: Vec<OsString>) -> Vec<OsString> {
    let options = ClientOptions::augment_args(clap::Command::default());
    let count_words = |word: &OsString| {
        let word = word.to_str()?;
        options.get_arguments().find_map(|option| {
            let long = || word.strip_prefix("--")?.strip_prefix(option.get_long()?);
            let short = || word.strip_prefix('-')?.strip_prefix(option.get_short()?);
            let is_value_next =
                long().or_else(short)?.is_empty() && option.get_action().takes_values();
            Some(1 + usize::from(is_value_next))
        })
    };
    let mut command = 1;
    while let Some(count) = words.get(command).and_then(count_words) {
        command += count;
    }
    if let Some(leading) = words.get_mut(1..=command) {
        leading.rotate_right(1);
    }
    words
}

fn run(command: Command) -> ExitCode {
    // These write payloads in clear. A member keeps its umask, because Kubernetes gives it its volume through a group.
    if let Command::Dev(_) | Command::Backup(_) | Command::Restore(_) = command {
        umask(Mode::RWXG | Mode::RWXO);
    }
    let done = match command {
        Command::Member(args) => member::run(*args),
        Command::Dev(args) => dev::run(args),
        Command::Task(args) => member::block_on(args.run(task::execute)),
        Command::Workflow(args) => member::block_on(args.run(workflow::execute)),
        Command::Queue(args) => member::block_on(args.run(queue::execute)),
        Command::Namespace(args) => member::block_on(args.run(namespace::execute)),
        Command::Work(args) => member::block_on(work::run(*args)),
        Command::WorkGuard => member::block_on(work::guard::run()),
        Command::Workers(args) => member::block_on(workers::run(args)),
        Command::Members(args) => member::block_on(args.run(members::list)),
        Command::Apply(args) => member::block_on(apply::run(args)),
        Command::Record(args) => member::block_on(record::run(args)),
        Command::Schedule(args) => member::block_on(args.run(schedule::execute)),
        Command::Lock(args) => member::block_on(lock::run(args)),
        Command::Backup(args) => member::block_on(backup::run(args)),
        Command::TestRestore(args) => member::block_on(test_restore::run(args)),
        Command::Restore(args) => member::block_on(restore::run(args)),
        Command::Bench(args) => member::block_on(bench::run(args)),
        Command::Completions { shell } => {
            output::bytes(&completions::script(&Cli::command(), shell));
            Ok(ExitCode::SUCCESS)
        }
    };
    done.unwrap_or_else(|mut error| {
        if let Some(rejection) = error.downcast_mut::<CallError>() {
            typed::in_flag_terms(rejection);
        }
        eprintln!("taskstore: {error:#}");
        ExitCode::FAILURE
    })
}

#[cfg(test)]
mod tests;
