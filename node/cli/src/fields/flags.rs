//! Derives clap arguments from the fields of an API message.

use std::marker::PhantomData;

use anyhow::anyhow;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::error::Error;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use prost::{Message, Name};
use serde_json::Value;
use taskstore_api::{Method, v1};

use super::time;
use server::json::{message, read_parameters};
use server::protocol::{self, Field, Kind};
use settings::{Setting, Values};

/// Selects the fields of a message that a command exposes.
pub trait Flags: Clone + Send + Sync + 'static {
    type Of: Message + Name + Default;
    const POSITIONAL: &[&str] = &[];
    /// Fields that the command does not offer, or handles itself.
    const OMITTED: &[&str] = &[];
    /// Fields that the store rejects in this use of the message.
    const NOT_APPLICABLE: &[&str] = &[];
    /// Whether every flag takes a value as in an `apply` file, so that it can also be reset.
    const IS_SETTINGS: bool = false;
}

/// The arguments of a command that makes one API call.
pub type Request<Q> = Fields<Call<Q>>;

#[derive(Debug, Clone)]
pub struct Call<Q>(PhantomData<Q>);

impl<Q: Method + Name> Flags for Call<Q> {
    type Of = Q;
    const POSITIONAL: &[&str] = &["id", "name", "queue", "queues"];
    /// `key` applies only to record leases, and `--full` sets the view.
    const OMITTED: &[&str] = &["key", "view", "min_revision"];
}

/// The field values given on the command line.
#[derive(Debug, Clone)]
pub struct Fields<O> {
    pub given: Values,
    of: PhantomData<O>,
}

impl<O: Flags> Fields<O> {
    /// Builds the message, adding the namespace if it has that field.
    pub fn message(&self, namespace: &str) -> anyhow::Result<O::Of> {
        let mut values = self.given.clone();
        if protocol::message(O::Of::NAME).field("namespace").is_some() {
            values.insert("namespace".to_owned(), namespace.into());
        }
        message(&values).map_err(|problem| anyhow!(problem.detail))
    }
}

fn fields<O: Flags>() -> impl Iterator<Item = &'static Field> {
    let fields = protocol::message(O::Of::NAME).fields.iter();
    let left_out = [&["namespace"], O::OMITTED, O::NOT_APPLICABLE];
    fields.filter(move |field| !left_out.iter().any(|names| names.contains(&field.name)))
}

/// Returns the clap ids of the flags.
pub fn ids<O: Flags>() -> impl Iterator<Item = &'static str> {
    fields::<O>().map(|field| field.name)
}

/// Spells a name as a flag. A repeatable flag is singular.
fn flag(name: &str, is_list: bool) -> String {
    let name = name.replace('_', "-");
    match name.strip_suffix('s') {
        Some(singular) if is_list => singular.to_owned(),
        _ if name == "lease-token" => "token".to_owned(),
        _ => name,
    }
}

/// The API describes times in milliseconds, so their flags need help text of their own.
fn help(message: &str, field: &'static Field) -> &'static str {
    match (message, field.name) {
        (v1::NewTask::NAME, "lease_ms") => "Lease duration for each attempt. The default is 30s",
        (v1::ClaimRequest::NAME, "lease_ms") => "Lease duration. The default is each task's own",
        (v1::ExtendRequest::NAME, "lease_ms") => {
            "Lease duration from now. The default is the original duration"
        }
        (v1::ClaimRequest::NAME, "wait_ms") => "How long to wait for a task, up to 60s",
        (v1::GetRequest::NAME, "wait_ms") => "How long to wait for the task to finish, up to 60s",
        (_, "expires_ms") => {
            "Discard the task if it has not started by then: a duration from now, or a timestamp"
        }
        (_, "timeout_ms") => {
            "Fail an attempt that runs longer than this, even if its lease is extended"
        }
        (_, "retry_after_ms") => "Delay before the next attempt, instead of the queue's backoff",
        (_, "delay_ms") => "Delay before the task is available again",
        (_, "backoff_initial_ms") => {
            "Delay before the first retry. It doubles with each failure. The default is 1s"
        }
        (_, "backoff_max_ms") => "Maximum delay between retries. The default is 1h",
        (_, "group_rate_period_ms") => "Sliding window of --group-rate-limit. The default is 1s",
        (_, "rate_period_ms") => "Sliding window of --rate-limit. The default is 1s",
        (_, "retention_ms") => "How long completed tasks are retained. The default is 1d",
        _ => field.about.trim_end_matches('.'),
    }
}

fn argument<O: Flags>(field: &'static Field) -> Arg {
    let setting = Setting::of(protocol::message(O::Of::NAME), field);
    let name = flag(&setting.name(), field.is_list);
    let argument = Arg::new(field.name)
        .help(help(O::Of::NAME, field))
        .value_name(name.replace('-', "_").to_uppercase());
    if O::POSITIONAL.contains(&field.name) {
        let values = if field.is_list { usize::MAX } else { 1 };
        return with_api_value::<O>(argument.required(true).num_args(1..=values), field);
    }
    let argument = argument.long(name).required(field.is_required);
    match field.name {
        "timeout_ms" | "max_attempts" if !O::IS_SETTINGS => argument
            .value_name(setting.value_name())
            .value_parser(move |text: &str| match setting.parse(text)? {
                // The API would take it for the default.
                zero if zero == 0 => Err(anyhow!("must not be 0; omit it for the default")),
                value => Ok(value),
            }),
        "expires_ms" => argument
            .value_name("TIME")
            .value_parser(|text: &str| time::parse_future(text).map(Value::from)),
        _ if O::IS_SETTINGS || setting.is_time() || setting.is_size() => argument
            .value_name(setting.value_name())
            .value_parser(move |text: &str| setting.parse(text)),
        _ if is_switch::<O>(field) => argument.value_name(None).action(ArgAction::SetTrue),
        _ if field.is_list => with_api_value::<O>(argument.action(ArgAction::Append), field),
        _ => with_api_value::<O>(argument, field),
    }
}

/// Makes an argument accept what the HTTP API accepts for the field as a query parameter.
fn with_api_value<O: Flags>(argument: Arg, field: &'static Field) -> Arg {
    argument.value_parser(move |text: &str| {
        let text = match field.kind {
            Kind::Bytes { .. } => STANDARD.encode(text),
            _ => text.to_owned(),
        };
        let one = [(field.name.to_owned(), text.clone())];
        let read = read_parameters(protocol::message(O::Of::NAME), &[], &one);
        let value = match (&field.kind, text.parse::<u64>()) {
            (Kind::Number { .. }, Ok(number)) => Value::from(number),
            _ => Value::from(text),
        };
        // clap names the flag.
        let constraint = |text: String| text.trim_start_matches(field.name).trim_start().to_owned();
        read.map(|_| value)
            .map_err(|problem| constraint(problem.detail))
    })
}

fn is_switch<O: Flags>(field: &Field) -> bool {
    matches!(field.kind, Kind::Flag) && !O::IS_SETTINGS
}

impl<O: Flags> clap::Args for Fields<O> {
    fn augment_args(command: Command) -> Command {
        command.args(fields::<O>().map(argument::<O>))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<O: Flags> FromArgMatches for Fields<O> {
    fn from_arg_matches(found: &ArgMatches) -> Result<Self, Error> {
        let value = |field: &Field| {
            if is_switch::<O>(field) {
                return found.get_flag(field.name).then(|| true.into());
            }
            let mut values = found.get_many::<Value>(field.name)?;
            if !field.is_list {
                return values.next().cloned();
            }
            // One flag may hold several comma-separated values.
            let items = values.filter_map(Value::as_str);
            Some(items.flat_map(|text| text.split(',')).collect())
        };
        let given = fields::<O>().filter_map(|field| Some((field.name.to_owned(), value(field)?)));
        Ok(Fields {
            given: given.collect(),
            of: PhantomData,
        })
    }

    fn update_from_arg_matches(&mut self, found: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(found)?;
        Ok(())
    }
}
