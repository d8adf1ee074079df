//! The arguments of `taskstore queue`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::v1;

use crate::connection::Session;
use crate::fields::flags::{Fields, Flags, Request, ids};
use crate::output::columns::Columns;

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// List queues with their backlog, running and failed tasks, and pause state.
    List {
        #[command(flatten)]
        queues: Selection,
        #[command(flatten)]
        columns: Columns<v1::ListedQueue>,
    },
    /// Show a queue's effective settings, task counts and largest groups.
    #[command(alias = "get")]
    Show(Request<v1::GetQueueRequest>),
    /// Change queue settings: rate, concurrency and length limits, retries, retention and ordering.
    Set(Set),
    /// List a queue's largest groups, and why each waits.
    Groups {
        /// Queue name.
        queue: String,
        /// List all groups that have their own limits or are paused instead.
        #[arg(long)]
        overridden: bool,
    },
    /// Pause queues, or one group in them. Running tasks continue, and new tasks are accepted.
    Pause {
        #[command(flatten)]
        on: Targets,
        /// Pause only this group.
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        group: Option<String>,
        /// Resume the group after this time.
        #[arg(long = "for", requires = "group", value_parser = settings::duration::parse)]
        duration: Option<Duration>,
    },
    /// Resume paused queues, or one group in them.
    Resume {
        #[command(flatten)]
        on: Targets,
        /// Resume only this group.
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        group: Option<String>,
    },
    /// Delete queues with their settings and finished tasks.
    Delete {
        #[command(flatten)]
        on: Targets,
        /// Also delete unfinished tasks. Without it, a queue that has any is not deleted.
        #[arg(long)]
        with_tasks: bool,
        /// Also delete the running and stuck workflows that have steps in the queue. Their cleanup steps do not run.
        #[arg(long, requires = "with_tasks")]
        force: bool,
    },
}

#[derive(Debug, Clone, Args)]
#[command(override_usage = "taskstore queue set [OPTIONS] <QUEUE>")]
#[command(
    after_help = "Settings that you omit stay unchanged. The value `default` resets a setting."
)]
#[command(group = ArgGroup::new("any").args(ids::<v1::QueueSettings>()).required(true).multiple(true))]
pub struct Set {
    /// Queue name. The queue does not have to exist.
    pub queue: String,
    /// Change only this group's --max-concurrency, --rate-limit and --rate-period, which override the limits per group.
    /// The group's period defaults to the queue's --group-rate-period.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub group: Option<String>,
    #[command(flatten)]
    pub settings: Fields<v1::QueueSettings>,
}

#[derive(Debug, Clone, Args)]
pub struct Targets {
    /// Queue names.
    #[arg(required = true, value_name = "QUEUE")]
    pub queues: Vec<String>,
}

#[derive(Debug, Clone, Args)]
pub struct Selection {
    /// Only queues with this name prefix.
    #[arg(default_value = "")]
    pub prefix: String,
    /// Include all namespaces.
    #[arg(long, short = 'A')]
    pub all_namespaces: bool,
}

impl Selection {
    pub fn request(&self, store: &Session) -> v1::ListQueuesRequest {
        let mut request = store.queues(&self.prefix);
        if self.all_namespaces {
            request.namespace.clear();
        }
        request
    }

    /// Adds the namespace column if the rows may differ in it.
    pub fn columns(&self, others: &[&'static str]) -> Vec<&'static str> {
        [
            self.all_namespaces.then_some("namespace").as_slice(),
            others,
        ]
        .concat()
    }
}

impl Flags for v1::QueueSettings {
    type Of = Self;
    const IS_SETTINGS: bool = true;
}
