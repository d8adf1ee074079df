//! The arguments of `taskstore work`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};
use reqwest::Url;
use reqwest::header::{HeaderName, HeaderValue};
use taskstore_api::v1::bounds::{CLAIM_LEASE_MS_MAX, CLAIM_LEASE_MS_MIN};

use settings::duration;
use taskstore_connection::Connection;

const USAGE: &str = "taskstore work [OPTIONS] <QUEUE>... (--url <URL> | -- <COMMAND>...)";
const OUTCOMES: &str = "\
Exit code 0 or status 2xx completes a task, and 65 or 422 dead-letters it. Exit code 69 or status 429, 502 or 503 \
releases it without using an attempt, unless the task itself causes the 502 or 503. Anything else is retried. \
See docs/work.md.";

#[derive(Debug, Clone, Args)]
#[command(override_usage = USAGE, after_help = OUTCOMES)]
#[command(group = ArgGroup::new("app").required(true))]
pub struct WorkArgs {
    /// Queues to claim from, in order of priority.
    #[arg(required = true, value_name = "QUEUE")]
    pub queues: Vec<String>,
    /// Command to run for each task, with the payload on stdin.
    #[arg(last = true, group = "app")]
    pub command: Vec<OsString>,
    /// URL to POST each task to, with the payload as the body.
    #[arg(long, group = "app", value_parser = url)]
    pub url: Option<Url>,
    /// Header for each POST, such as 'Authorization: Bearer SECRET'. Repeatable.
    #[arg(long, value_parser = header, conflicts_with = "command")]
    #[arg(env = "TASKSTORE_WORK_HEADER", hide_env_values = true)]
    pub header: Vec<(HeaderName, HeaderValue)>,
    /// PEM file with the CA of an https:// URL. The default is the public CAs.
    #[arg(long, value_name = "FILE", conflicts_with = "command")]
    pub url_ca_file: Option<PathBuf>,
    /// URL that gets a HEAD request after a 502 or 503, to find out whether the app is up. The default is --url, without its
    /// query.
    #[arg(long, value_name = "URL", value_parser = url, conflicts_with = "command")]
    pub probe_url: Option<Url>,
    /// Complete tasks without a result. Otherwise the output is the result, and more than 64 KiB dead-letters the task.
    #[arg(long)]
    pub no_result: bool,
    /// Maximum number of tasks that run at once.
    #[arg(long, short, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub concurrency: u32,
    /// Lease duration: how soon the tasks of a crashed worker run again. The default is each task's own.
    #[arg(long, value_name = "DURATION", value_parser = lease)]
    pub lease: Option<Duration>,
    /// How long running tasks may continue after a stop signal, before they are stopped and released.
    #[arg(long, value_name = "DURATION", default_value = "25s", value_parser = duration::parse)]
    pub grace: Duration,
    /// Namespace of the queues.
    #[arg(long, short, default_value = "default", env = "TASKSTORE_NAMESPACE")]
    pub namespace: String,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}

fn url(text: &str) -> anyhow::Result<Url> {
    let is_http = text.starts_with("http://") || text.starts_with("https://");
    ensure!(is_http, "must start with http:// or https://");
    Ok(text.parse()?)
}

fn header(text: &str) -> anyhow::Result<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':').context("must be 'NAME: VALUE'")?;
    Ok((name.parse()?, value.trim().parse()?))
}

fn lease(text: &str) -> anyhow::Result<Duration> {
    let lease = duration::parse(text)?;
    ensure!(
        (CLAIM_LEASE_MS_MIN..=CLAIM_LEASE_MS_MAX).contains(&duration::ms(lease)),
        "must be {} to {}",
        duration::format(CLAIM_LEASE_MS_MIN),
        duration::format(CLAIM_LEASE_MS_MAX)
    );
    Ok(lease)
}
