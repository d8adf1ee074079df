//! The arguments of `taskstore schedule`, and the values that they describe.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::v1;

use crate::cli::fields::duration::{self, ms};
use crate::cli::fields::flags::{Fields, Options, Request};
use crate::cli::task::Payload;

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Creates a schedule, or changes all of it. Each tick creates a task.
    Set(Box<Set>),
    /// Shows a schedule with its next tick, and what its tasks are.
    Get(Request<v1::GetScheduleRequest>),
    /// Shows all schedules of the namespace.
    List,
    /// Creates a task of a schedule now. The schedule goes on as before, and may be paused.
    Run {
        /// Name of the schedule.
        name: String,
    },
    /// Deletes a schedule, if there is one. Tasks that it has created stay.
    Delete(Request<v1::DeleteScheduleRequest>),
}

#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("ticks").args(["cron", "every"]).required(true))]
pub struct Set {
    /// Name of the schedule.
    pub name: String,
    /// Name of the queue that gets the tasks. The queue needs no setup.
    #[arg(long)]
    pub queue: String,
    /// Minute, hour, day of the month, month and day of the week, such as '30 2 * * *'.
    #[arg(long, value_name = "FIELDS")]
    pub cron: Option<String>,
    /// Time zone of --cron, such as Europe/Berlin. Without it UTC.
    #[arg(long, value_name = "ZONE", requires = "cron", default_value = "")]
    pub time_zone: String,
    /// Time between two tasks, such as 90s, 15m or 7d. The first comes after that time.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub every: Option<Duration>,
    /// Keeps the schedule, but creates no tasks.
    #[arg(long)]
    pub paused: bool,
    #[command(flatten)]
    pub payload: Payload,
    #[command(flatten)]
    pub task: Fields<Template>,
}

/// The task of each tick, which cannot have these fields.
#[derive(Debug, Clone)]
pub struct Template;

impl Options for Template {
    type Of = v1::NewTask;
    const WITHOUT: &[&str] = &["id", "payload", "not_before_ms", "parent", "start_by_ms"];
}

impl Set {
    pub fn request(self, namespace: String) -> anyhow::Result<v1::SetScheduleRequest> {
        let task = v1::NewTask {
            payload: self.payload.read()?,
            ..self.task.message(&namespace)?
        };
        Ok(v1::SetScheduleRequest {
            namespace,
            name: self.name,
            queue: self.queue,
            cron: self.cron.unwrap_or_default(),
            time_zone: self.time_zone,
            every_ms: self.every.map_or(0, ms),
            task: Some(task),
            paused: self.paused,
        })
    }
}
