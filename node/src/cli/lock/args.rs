//! The arguments of `taskstore lock`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;

use crate::cli::fields::duration;
use crate::cli::connection::Connection;

const EXIT_CODES: &str = "\
Exit codes: that of the command; 128 and the number of the signal that ended it; 126 or 127 if it cannot run";

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct LockArgs {
    /// The lock: the key of a record, which need not exist.
    pub name: String,
    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true)]
    pub command: Vec<OsString>,
    /// Gives up after this time, such as 30s; with 0s at once. Without it the command waits as long as it takes.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub wait: Option<Duration>,
    /// How long the lock outlives a machine that dies. If the store cannot be reached, all that the command has
    /// started gets SIGTERM after two thirds of this time, and SIGKILL before its end.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub lease: Duration,
    /// Exit code if the lock was not free in time, or was lost.
    #[arg(long, short = 'E', value_name = "CODE", default_value_t = 1)]
    pub conflict_exit_code: u8,
    /// Your name, for people who look at the lock. Without it host name and process id.
    #[arg(long, value_name = "NAME")]
    pub holder: Option<String>,
    /// Namespace of the lock.
    #[arg(long, short, default_value = "default", env = "TASKSTORE_NAMESPACE")]
    pub namespace: String,
    /// Runs the command for this process, which holds the lock.
    #[arg(long, value_name = "PROCESS", hide = true)]
    pub guard_of: Option<i32>,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}
