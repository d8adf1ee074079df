//! The arguments of `taskstore queue`.

use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::v1;

use crate::cli::output::columns::Columns;
use crate::cli::fields::flags::{Fields, Options, Request, names};

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Lists queues: what waits in them for a worker, what runs, and which are paused.
    List {
        /// Lists only queues whose names begin with this.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        #[command(flatten)]
        columns: Columns<v1::ListedQueue>,
    },
    /// Shows the rules of a queue and counts its tasks.
    Show(Request<v1::GetQueueRequest>),
    /// Changes the rules that are named, and leaves all others alone.
    Set(Set),
    /// Gives no more tasks to workers. Running tasks go on, and new ones are accepted.
    Pause(Targets),
    /// Ends the pause of queues.
    Resume(Targets),
    /// Deletes queues with their rules and their finished tasks.
    Delete {
        #[command(flatten)]
        on: Targets,
        /// Also deletes tasks that are not finished. Otherwise a queue that has any stays as it is.
        #[arg(long)]
        with_tasks: bool,
    },
}

#[derive(Debug, Clone, Args)]
#[command(override_usage = "taskstore queue set [OPTIONS] <QUEUE>")]
#[command(after_help = "The value `default` takes a rule back.")]
#[command(group = ArgGroup::new("any").args(names::<v1::QueueRules>()).required(true).multiple(true))]
pub struct Set {
    /// Name of the queue, which needs no tasks yet.
    pub queue: String,
    #[command(flatten)]
    pub rules: Fields<v1::QueueRules>,
}

#[derive(Debug, Clone, Args)]
pub struct Targets {
    /// Names of the queues.
    #[arg(required = true, value_name = "QUEUE")]
    pub queues: Vec<String>,
}

impl Options for v1::QueueRules {
    type Of = Self;
    const AS_IN_FILES: bool = true;
}
