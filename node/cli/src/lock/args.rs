//! The arguments of `taskstore lock`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;

use settings::duration;
use taskstore_connection::Connection;

const EXIT_CODES: &str = "\
Exit codes: that of the command, 128 + N if signal N killed it, 126 or 127 if it cannot be run";

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct LockArgs {
    /// Lock name: the key of a record, which does not have to exist.
    pub name: String,
    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true)]
    pub command: Vec<OsString>,
    /// How long to wait for the lock, such as 30s or 0s. The default is to wait forever.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub wait: Option<Duration>,
    /// Lease duration: how long the lock outlives a crashed holder. If the store is unreachable, the command and its
    /// descendants get SIGTERM after two thirds of it, and SIGKILL before it expires.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub lease: Duration,
    /// Exit code if the wait times out or the lock is lost.
    #[arg(long, short = 'E', value_name = "CODE", default_value_t = 1)]
    pub conflict_exit_code: u8,
    /// Holder name shown on the lock. The default is the host name and process id.
    #[arg(long, value_name = "NAME")]
    pub holder: Option<String>,
    /// Namespace of the lock.
    #[arg(long, short, default_value = "default", env = "TASKSTORE_NAMESPACE")]
    pub namespace: String,
    /// Run as the guard of this process, which holds the lock.
    #[arg(long, value_name = "PROCESS", hide = true)]
    pub guard_of: Option<i32>,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}
