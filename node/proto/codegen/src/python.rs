//! Generates the Python client's types and constants, already formatted for ruff.
//!
//! A field in milliseconds drops the `ms` from its name. It becomes a `datetime` if its comment starts with
//! `TIMESTAMP`, and a duration in seconds otherwise.
//!
//! Objects keep the value of a renamed field under its earlier name, on which pickles and `asdict` depend.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

use crate::schema::{TIMESTAMP, description, is_timestamp, is_token, wrap};
use crate::{limits, names};

/// Docstring line width, excluding indent and quotes.
const WIDTH: usize = 96;
/// `NewTask` fields that the client sets itself.
const SET_BY_CLIENT: [&str; 3] = ["payload", "traceparent", "tracestate"];
/// `NewTask` fields that a schedule cannot set.
const NOT_IN_SCHEDULES: [&str; 7] = [
    "cleanup",
    "id",
    "needs_success",
    "not_before_ms",
    "parent",
    "start_by_ms",
    "waits_with",
];
/// `not_before_ms` is two options, which had one earlier name.
const START: &str = r#"    delay: Seconds
    """How long the task waits before it can run."""
    not_before: datetime
    """Time until which the task is delayed. An alternative to `delay`."""
    start: datetime | Seconds
    """Deprecated: use `delay` or `not_before`."""
"#;

const IMPORTS: &str = "
from __future__ import annotations

from base64 import b64decode
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, TypedDict

from .wire import FailedAttempt, Seconds, decode, failed_attempts, moment

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from typing_extensions import Self

    from .names import DEPRECATED, Deprecated
";

/// Returns the field limits, and the protocol field behind each duration and timestamp option.
pub fn constants(pool: &DescriptorPool) -> String {
    let (mut durations, mut timestamps) = (String::new(), String::new());
    for field in [fields(pool, "NewTask"), fields(pool, "QueueRules")].concat() {
        let entry = format!("    {:?}: {:?},\n", stored_option(&field), field.name());
        if is_timestamp(&field) {
            timestamps += &entry;
        } else if plain_name(&field) != field.name() {
            durations += &entry;
        }
    }
    let mut earlier =
        BTreeMap::from(["delay", "not_before"].map(|name| (name.into(), "start".into())));
    let messages = ["NewTask", "QueueRules", "Task", "QueueStatsResponse"];
    for field in messages.map(|message| fields(pool, message)).concat() {
        earlier.extend(earlier_name(&field).map(|name| (standard_name(&field), name)));
    }
    let in_errors =
        names::in_errors(pool).map(|field| (field.name().into(), standard_name(&field)));
    let in_errors = entries(in_errors.filter(|(field, name)| field != name));
    let earlier = entries(earlier.into_iter());
    let limits = limits::all(pool).map(|limit| format!("{} = {}\n", limit.name, limit.max));
    format!(
        r#"
{}
LENGTHS = {{
{durations}}}
"""Maps each duration option to its protocol field, which is in milliseconds."""
STARTS = {{
{timestamps}}}
"""Maps each option that takes a time or a delay to its protocol field, which is Unix time in milliseconds."""
EARLIER_NAMES = {{
{earlier}}}
"""Maps options and attributes to their earlier names, which `LENGTHS` and `STARTS` use."""
OPTION_NAMES = {{
{in_errors}}}
"""Maps protocol fields to the options that set them, where the names differ."""
"#,
        limits.collect::<String>()
    )
}

fn entries(pairs: impl Iterator<Item = (String, String)>) -> String {
    let entry = |(key, value)| format!("    {key:?}: {value:?},\n");
    pairs.map(entry).collect()
}

pub fn types(pool: &DescriptorPool) -> String {
    let mut options = fields(pool, "NewTask");
    options.retain(|field| !SET_BY_CLIENT.contains(&field.name()));
    let is_task_only = |field: &FieldDescriptor| NOT_IN_SCHEDULES.contains(&field.name());
    let (task_only, shared): (Vec<_>, Vec<_>) = options.into_iter().partition(is_task_only);
    let stats = fields(pool, "QueueStatsResponse");
    let renamed_stats = stats.iter().filter(|field| names::is_renamed(field));
    let added_stat = |field| attribute(&standard_name(field), &json_type(field).0, field);
    let stat = |field: &FieldDescriptor| match names::is_renamed(field) {
        true => deprecated(field.name(), &json_type(field).0, field),
        false => attribute(field.name(), &json_type(field).0, field),
    };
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
            "class QueueRules(TypedDict, total=False)",
            "Queue settings. 0 selects the default.",
            fields(pool, "QueueRules").iter().map(option).collect(),
        ),
        class(
            "class GroupLimits(TypedDict, total=False)",
            "The limits of one group. 0 selects the queue's setting.",
            fields(pool, "GroupLimits").iter().map(option).collect(),
        ),
        class(
            "class _AddedStats(TypedDict, total=False)",
            "Keys that are always returned, but that a literal may omit.",
            renamed_stats.map(added_stat).collect(),
        ),
        class(
            "class QueueStats(_AddedStats)",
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

/// Type checkers see both names of a renamed field. At run time, `with_standard_names` adds the standard one.
fn dataclass_attribute(field: &FieldDescriptor) -> String {
    let declared = dataclass_field(field).0;
    let standard = attribute(&standard_name(field), &declared, field);
    let Some(earlier) = earlier_name(field) else {
        return standard;
    };
    let (hint, _) = declared.split_once(" = ").expect("a field has a default");
    let both = standard + &deprecated(&earlier, &format!("Deprecated[{hint}] = DEPRECATED"), field);
    let both: String = both.lines().map(|line| format!("    {line}\n")).collect();
    format!("    if TYPE_CHECKING:\n{both}    else:\n        {earlier}: {declared}\n")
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

/// Returns the keyword argument for a field, followed by its earlier one.
fn option(field: &FieldDescriptor) -> String {
    let hint = match plain_name(field) == field.name() {
        _ if field.name() == "not_before_ms" => return START.to_owned(),
        true => json_type(field).0,
        false if is_timestamp(field) => "datetime | Seconds".to_owned(),
        false => "Seconds".to_owned(),
    };
    let earlier = earlier_name(field).map(|name| deprecated(&name, &hint, field));
    attribute(&standard_name(field), &hint, field) + &earlier.unwrap_or_default()
}

/// Returns the name to which the client converts an option before it encodes it.
fn stored_option(field: &FieldDescriptor) -> String {
    plain_name(field).replace("not_before", "start")
}

fn standard_name(field: &FieldDescriptor) -> String {
    names::without_unit(&names::standard(field))
}

pub fn earlier_name(field: &FieldDescriptor) -> Option<String> {
    names::is_renamed(field).then(|| plain_name(field))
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

fn attribute(name: &str, hint: &str, field: &FieldDescriptor) -> String {
    format!("    {name}: {hint}\n{}", docstring(field))
}

fn deprecated(name: &str, hint: &str, field: &FieldDescriptor) -> String {
    let standard = standard_name(field);
    format!("    {name}: {hint}\n    \"\"\"Deprecated: use `{standard}`.\"\"\"\n")
}

fn docstring(field: &FieldDescriptor) -> String {
    let mut doc = description(field);
    if is_timestamp(field) {
        doc = doc.replace(TIMESTAMP, "Time");
        doc = doc.replace("0 means", "unset means");
    }
    let lines = wrap(&doc, WIDTH);
    match lines.is_empty() {
        true => String::new(),
        false => format!("    \"\"\"{}\"\"\"\n", lines.join("\n    ")),
    }
}
