//! Writes the types and constants of the client for Python, formatted as ruff wants them.
//!
//! A field of milliseconds loses its `ms`. It becomes a `datetime` if its comment begins with `MOMENT`, and seconds
//! otherwise.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

use crate::bounds;
use crate::schema::{about, is_token};

const MOMENT: &str = "Unix time in milliseconds";
/// Width of a line of documentation, which leaves room for its indent and its quotes.
const WIDTH: usize = 100;
/// Fields of a new task that the client fills by itself.
const NO_OPTIONS: [&str; 3] = ["payload", "traceparent", "tracestate"];
/// Fields of a new task that the tasks of a schedule cannot have.
const OF_ONE_TASK: [&str; 4] = ["id", "not_before_ms", "parent", "start_by_ms"];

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
";

/// Returns the bounds, and the fields of the options that are times.
pub fn constants(pool: &DescriptorPool) -> String {
    let (mut lengths, mut starts) = (String::new(), String::new());
    for field in [fields(pool, "NewTask"), fields(pool, "QueueRules")].concat() {
        let entry = format!("    {:?}: {:?},\n", option(&field).0, field.name());
        if is_moment(&field) {
            starts += &entry;
        } else if plain_name(&field) != field.name() {
            lengths += &entry;
        }
    }
    let bounds = bounds::all(pool).map(|bound| format!("{} = {}\n", bound.name, bound.max));
    format!(
        r#"
{}
LENGTHS = {{
{lengths}}}
"""Options that are lengths of time, with the fields that have their milliseconds."""
STARTS = {{
{starts}}}
"""Options that are a moment or a delay, with the fields that have their Unix time in milliseconds."""
"#,
        bounds.collect::<String>()
    )
}

pub fn types(pool: &DescriptorPool) -> String {
    let mut options = fields(pool, "NewTask");
    options.retain(|field| !NO_OPTIONS.contains(&field.name()));
    let is_of_one = |field: &FieldDescriptor| OF_ONE_TASK.contains(&field.name());
    let (of_one, of_all): (Vec<_>, Vec<_>) = options.into_iter().partition(is_of_one);
    let as_it_is = |field: &FieldDescriptor| (field.name().to_owned(), in_json(field).0);
    [
        IMPORTS.to_owned(),
        class(
            "class ScheduleOptions(TypedDict, total=False)",
            "Options of each task that a schedule creates. The store has a default for each.",
            members(&of_all, option),
        ),
        class(
            "class TaskOptions(ScheduleOptions, total=False)",
            "Options of a new task. The store has a default for each. A time may be given as seconds from now.",
            members(&of_one, option),
        ),
        class(
            "class QueueRules(TypedDict, total=False)",
            "What a queue does with its tasks. The value 0 stands for the store's default.",
            members(&fields(pool, "QueueRules"), option),
        ),
        class(
            "class QueueStats(TypedDict)",
            "How many tasks of a queue are in each state, and what has happened since the queue exists.",
            members(&fields(pool, "QueueStatsResponse"), as_it_is),
        ),
        answer(pool, "Task", ""),
        answer(pool, "Record", "frozen=True, "),
    ]
    .join("\n\n")
}

/// Returns the dataclass of a message in answers. A class by hand derives from it.
fn answer(pool: &DescriptorPool, message: &str, frozen: &str) -> String {
    let fields = fields(pool, message);
    let mut body = members(&fields, |field| (plain_name(field), in_answer(field).0));
    body += r#"
    @classmethod
    def read(cls, body: Mapping[str, Any]) -> Self:
        """Read the JSON form. A store of an earlier version lacks some fields, and a later one has more."""
        get = body.get
        return cls(
"#;
    for field in &fields {
        let (name, read) = (plain_name(field), in_answer(field).1);
        body += &format!("            {name}={read},\n");
    }
    class(
        &format!("@dataclass({frozen}slots=True, kw_only=True)\nclass {message}Fields"),
        &format!("The fields of `{message}` in the protocol. Lengths of time are seconds."),
        body + "        )\n",
    )
}

/// Returns the type that a field has in JSON, and its value where it is absent.
fn in_json(field: &FieldDescriptor) -> (String, &'static str) {
    let (hint, absent) = match field.kind() {
        Kind::String | Kind::Enum(_) | Kind::Bytes => ("str", "\"\""),
        Kind::Bool => ("bool", "False"),
        Kind::Uint32 | Kind::Uint64 | Kind::Sint64 => ("int", "0"),
        Kind::Message(inner) if inner.name() == "TaskError" => ("FailedAttempt", "None"),
        other => panic!("{other:?} has no form in Python yet"),
    };
    match field.is_list() {
        true => (format!("list[{hint}]"), "[]"),
        false => (hint.to_owned(), absent),
    }
}

/// Returns the type and the default of a field in an answer, and the expression that reads the field from JSON.
fn in_answer(field: &FieldDescriptor) -> (String, String) {
    let (hint, absent) = in_json(field);
    let json = format!("get({:?}, {absent})", field.name());
    let same = format!("{hint} = {absent}").replace("[]", "field(default_factory=list)");
    let content_type = field.parent_message().get_field_by_name("content_type");
    let (declared, read) = match field.kind() {
        Kind::Bytes if content_type.is_some() => {
            let read = format!("decode(b64decode({json}), body[\"content_type\"])");
            ("Any = None", read)
        }
        Kind::Bytes => ("bytes = b\"\"", format!("b64decode({json})")),
        Kind::Message(_) => (&*same, format!("failed_attempts({json})")),
        _ if is_token(field) => (&*same, format!("int({json})")),
        _ if is_moment(field) => ("datetime | None = None", format!("moment({json})")),
        _ if plain_name(field) != field.name() => ("float = 0.0", format!("{json} / 1_000")),
        _ => (&*same, json),
    };
    (declared.to_owned(), read)
}

/// Returns the name and the type of the option for a field.
fn option(field: &FieldDescriptor) -> (String, String) {
    let name = plain_name(field).replace("not_before", "start");
    match name == field.name() {
        true => (name, in_json(field).0),
        false if is_moment(field) => (name, "datetime | Seconds".to_owned()),
        false => (name, "Seconds".to_owned()),
    }
}

fn fields(pool: &DescriptorPool, message: &str) -> Vec<FieldDescriptor> {
    let found = pool.get_message_by_name(&format!("taskstore.v1.{message}"));
    found.expect("a message of the protocol").fields().collect()
}

fn plain_name(field: &FieldDescriptor) -> String {
    let words = field.name().split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

fn is_moment(field: &FieldDescriptor) -> bool {
    about(field.parent_file(), field.path()).starts_with(MOMENT)
}

fn class(head: &str, about: &str, body: String) -> String {
    format!("{head}:\n    \"\"\"{about}\"\"\"\n\n{body}")
}

/// Returns the members of a class with their documentation. `declare` gives the name and the type of each.
fn members(
    fields: &[FieldDescriptor],
    declare: fn(&FieldDescriptor) -> (String, String),
) -> String {
    let member = |field| {
        let (name, hint) = declare(field);
        format!("    {name}: {hint}\n{}", documentation(field))
    };
    fields.iter().map(member).collect()
}

fn documentation(field: &FieldDescriptor) -> String {
    let mut about = about(field.parent_file(), field.path());
    if is_moment(field) {
        about = about.replace(MOMENT, "The time");
        about = about.replace("0 means", "no time means");
    }
    let mut lines: Vec<String> = Vec::new();
    for word in about.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    match lines.is_empty() {
        true => String::new(),
        false => format!("    \"\"\"{}\"\"\"\n", lines.join("\n    ")),
    }
}
