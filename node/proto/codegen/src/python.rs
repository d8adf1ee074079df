//! Generates the Python client's types and constants, already formatted for ruff.
//!
//! A field in milliseconds drops the `ms` from its name. It becomes a `datetime` if its comment starts with
//! `TIMESTAMP`, and a duration in seconds otherwise.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

use crate::schema::{TIMESTAMP, description, is_timestamp, is_token, wrap};
use crate::{limits, names};

/// Docstring line width, excluding indent and quotes.
const WIDTH: usize = 96;
/// `NewTask` fields that the client sets itself.
const SET_BY_CLIENT: [&str; 3] = ["payload", "traceparent", "tracestate"];

const IMPORTS: &str = "
from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Self, TypedDict

from .wire import FailedAttempt, Seconds, decode, failed_attempts, moment
";

/// Returns the field limits, and the protocol field behind each duration and timestamp option.
pub fn constants(pool: &DescriptorPool) -> String {
    let (mut durations, mut timestamps) = (String::new(), String::new());
    for field in [fields(pool, "NewTask"), fields(pool, "QueueSettings")].concat() {
        let line = entry(&plain_name(&field), field.name());
        if is_timestamp(&field) {
            timestamps += &line;
        } else if plain_name(&field) != field.name() {
            durations += &line;
        }
    }
    let in_errors = names::in_errors(pool).filter(|field| plain_name(field) != field.name());
    let in_errors: String = in_errors
        .map(|field| entry(field.name(), &plain_name(&field)))
        .collect();
    let limits = limits::all(pool).map(|limit| format!("{} = {}\n", limit.name, limit.max));
    format!(
        r#"
{}
DURATIONS = {{
{durations}}}
"""Maps each duration option to its protocol field, which is in milliseconds."""
TIMESTAMPS = {{
{timestamps}}}
"""Maps each option that takes a time or a delay to its protocol field, which is Unix time in milliseconds."""
OPTION_NAMES = {{
{in_errors}}}
"""Maps protocol fields to the options that set them, where the names differ."""
"#,
        limits.collect::<String>()
    )
}

fn entry(key: &str, value: &str) -> String {
    format!("    {key:?}: {value:?},\n")
}

pub fn types(pool: &DescriptorPool) -> String {
    let mut options = fields(pool, "NewTask");
    options.retain(|field| !SET_BY_CLIENT.contains(&field.name()));
    let is_task_only =
        |field: &FieldDescriptor| crate::schema::NOT_IN_SCHEDULES.contains(&field.name());
    let (task_only, shared): (Vec<_>, Vec<_>) = options.into_iter().partition(is_task_only);
    let stats = fields(pool, "QueueStatsResponse");
    [
        IMPORTS.to_owned(),
        class(
            "class ScheduleOptions(TypedDict, total=False)",
            "Options for the tasks that a schedule creates. All are optional.",
            shared.iter().map(option).collect(),
        ),
        class(
            "class TaskOptions(ScheduleOptions, total=False)",
            "Options for a new task. All are optional. A time can also be given as seconds from now.",
            task_only.iter().map(option).collect(),
        ),
        class(
            "class QueueSettings(TypedDict, total=False)",
            "Queue settings. None selects the default.",
            fields(pool, "QueueSettings").iter().map(setting).collect(),
        ),
        class(
            "class GroupSettings(TypedDict, total=False)",
            "The settings of one group. None selects the queue's setting.",
            fields(pool, "GroupSettings").iter().map(setting).collect(),
        ),
        class(
            "class QueueStats(TypedDict)",
            "A queue's task counts by state, and its totals since it was created.",
            stats.iter().map(stat).collect(),
        ),
        dataclass(pool, "Task", ""),
        dataclass(pool, "Record", "frozen=True, "),
    ]
    .join("\n\n")
}

/// Returns the dataclass for a response message. A handwritten class extends it.
fn dataclass(pool: &DescriptorPool, message: &str, frozen: &str) -> String {
    let fields = fields(pool, message);
    let mut body: String = fields.iter().map(dataclass_attribute).collect();
    body += r#"
    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Parse the JSON form. Missing fields get their defaults, and unknown fields are ignored."""
        get = body.get
        return cls(
"#;
    for field in &fields {
        let (name, read) = (plain_name(field), dataclass_field(field).1);
        body += &format!("            {name}={read},\n");
    }
    class(
        &format!("@dataclass({frozen}slots=True, kw_only=True)\nclass {message}Fields"),
        &format!("The fields of the `{message}` message. Durations are in seconds."),
        body + "        )\n",
    )
}

fn dataclass_attribute(field: &FieldDescriptor) -> String {
    attribute(&plain_name(field), &dataclass_field(field).0, &doc(field))
}

fn stat(field: &FieldDescriptor) -> String {
    attribute(field.name(), &json_type(field).0, &doc(field))
}

/// Returns the type hint and default of a field's JSON value.
fn json_type(field: &FieldDescriptor) -> (String, &'static str) {
    let (hint, default) = match field.kind() {
        Kind::String | Kind::Enum(_) | Kind::Bytes => ("str", "\"\""),
        Kind::Bool => ("bool", "False"),
        Kind::Uint32 | Kind::Uint64 | Kind::Sint64 => ("int", "0"),
        Kind::Message(inner) if inner.name() == "TaskError" => ("FailedAttempt", "None"),
        other => panic!("{other:?} has no Python type yet"),
    };
    match field.is_list() {
        true => (format!("list[{hint}]"), "[]"),
        false => (hint.to_owned(), default),
    }
}

/// Returns a dataclass field's `hint = default`, and the expression that parses it from JSON.
fn dataclass_field(field: &FieldDescriptor) -> (String, String) {
    let (hint, default) = json_type(field);
    let json = format!("get({:?}, {default})", field.name());
    let same = format!("{hint} = {default}").replace("[]", "field(default_factory=list)");
    let content_type = field.parent_message().get_field_by_name("content_type");
    let (declared, read) = match field.kind() {
        Kind::Bytes if content_type.is_some() => {
            let read = format!("decode(b64decode({json}), body[\"content_type\"])");
            ("Any = None", read)
        }
        Kind::Bytes => ("bytes = b\"\"", format!("b64decode({json})")),
        Kind::Message(_) => (&*same, format!("failed_attempts({json})")),
        _ if is_token(field) => (&*same, format!("int({json})")),
        _ if is_timestamp(field) => ("datetime | None = None", format!("moment({json})")),
        _ if plain_name(field) != field.name() && field.supports_presence() => {
            let read = format!(
                "None if (ms := get({:?})) is None else ms / 1_000",
                field.name()
            );
            ("float | None = None", read)
        }
        _ if plain_name(field) != field.name() => ("float = 0.0", format!("{json} / 1_000")),
        _ => (&*same, json),
    };
    (declared.to_owned(), read)
}

/// Returns the keyword argument for a task option. The client rejects a 0 that would select the default.
fn option(field: &FieldDescriptor) -> String {
    let doc = doc(field).replace("0 means", "unset means");
    let doc = doc.replace(" 0, or ", " ");
    attribute(&plain_name(field), &option_type(field), &doc)
}

/// Returns the keyword argument for a setting of a queue or group.
fn setting(field: &FieldDescriptor) -> String {
    let hint = match field.kind() {
        Kind::Bool => option_type(field),
        _ => option_type(field) + " | None",
    };
    attribute(&plain_name(field), &hint, &doc(field))
}

fn option_type(field: &FieldDescriptor) -> String {
    match plain_name(field) == field.name() {
        true => json_type(field).0,
        false if field.name() == "not_before_ms" => "datetime".to_owned(),
        false if is_timestamp(field) => "datetime | Seconds".to_owned(),
        false => "Seconds".to_owned(),
    }
}

fn fields(pool: &DescriptorPool, message: &str) -> Vec<FieldDescriptor> {
    let found = pool.get_message_by_name(&format!("taskstore.v1.{message}"));
    found.expect("the message exists").fields().collect()
}

fn plain_name(field: &FieldDescriptor) -> String {
    names::without_unit(field.name())
}

fn class(head: &str, doc: &str, body: String) -> String {
    format!("{head}:\n    \"\"\"{doc}\"\"\"\n\n{body}")
}

fn attribute(name: &str, hint: &str, doc: &str) -> String {
    format!("    {name}: {hint}\n{}", docstring(doc))
}

fn doc(field: &FieldDescriptor) -> String {
    let doc = description(field).replace("not_before_ms", "not_before");
    match is_timestamp(field) {
        true => doc
            .replace(TIMESTAMP, "Time")
            .replace("0 means", "unset means"),
        false => doc,
    }
}

fn docstring(doc: &str) -> String {
    let lines = wrap(doc, WIDTH);
    match lines.is_empty() {
        true => String::new(),
        false => format!("    \"\"\"{}\"\"\"\n", lines.join("\n    ")),
    }
}
