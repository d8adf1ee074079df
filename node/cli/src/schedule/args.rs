//! The arguments of `taskstore schedule`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::v1;

use crate::fields::flags::{Fields, Flags, Request};
use crate::task::Payload;
use settings::duration::{self, ms};

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Create or replace a schedule. Each tick creates a task. A paused schedule stays paused.
    Set(Box<Set>),
    /// Show a schedule, its next tick and its task template.
    #[command(alias = "show")]
    Get(Request<v1::GetScheduleRequest>),
    /// List the schedules of the namespace.
    List,
    /// Pause a schedule. Ticks missed while it is paused are not caught up.
    Pause(Request<v1::PauseScheduleRequest>),
    /// Resume a paused schedule.
    Resume(Request<v1::ResumeScheduleRequest>),
    /// Trigger a schedule now, even if it is paused. Its next tick is unchanged.
    Run {
        /// Schedule name.
        name: String,
    },
    /// Delete a schedule if it exists. The tasks that it created remain.
    Delete(Request<v1::DeleteScheduleRequest>),
}

#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("ticks").args(["cron", "every"]).required(true))]
pub struct Set {
    /// Schedule name.
    pub name: String,
    /// Queue for the tasks. A queue is created on first use.
    #[arg(long)]
    pub queue: String,
    /// Five-field cron expression, such as '30 2 * * *'.
    #[arg(long, value_name = "EXPRESSION")]
    pub cron: Option<String>,
    /// Time zone of --cron, such as Europe/Berlin. The default is UTC.
    #[arg(long, value_name = "ZONE", requires = "cron", default_value = "")]
    pub time_zone: String,
    /// Interval, such as 90s, 15m or 7d. The first tick is one interval from now.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub every: Option<Duration>,
    /// Pause the schedule, so that it creates no tasks.
    #[arg(long)]
    pub paused: bool,
    #[command(flatten)]
    pub payload: Payload,
    #[command(flatten)]
    pub task: Fields<Template>,
}

/// The task that each tick creates.
#[derive(Debug, Clone)]
pub struct Template;

impl Flags for Template {
    type Of = v1::NewTask;
    const OMITTED: &[&str] = &["payload"];
    const NOT_APPLICABLE: &[&str] = server::protocol::NOT_IN_SCHEDULES;
}

impl Set {
    pub fn request(self, namespace: String) -> anyhow::Result<v1::SetScheduleRequest> {
        let mut task = self.task.message(&namespace)?;
        task.payload = self.payload.read_as(&task.content_type)?;
        Ok(v1::SetScheduleRequest {
            namespace,
            name: self.name,
            queue: self.queue,
            cron: self.cron.unwrap_or_default(),
            time_zone: self.time_zone,
            every_ms: self.every.map_or(0, ms),
            task: Some(task),
            paused: self.paused.then_some(true),
            paused_by: String::new(),
        })
    }
}
