//! Generates the Go client's types and constants, already formatted for gofmt.
//!
//! The internal package `v1` has the JSON form of every message. The messages in [`PUBLIC`] also get a documented type
//! with Go's own times and durations, and its conversions. Those in [`UPDATES`] also get a type with optional fields.

use heck::ToUpperCamelCase;
use protox::prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor,
};

use crate::schema::{
    self, TIMESTAMP, comment, description, is_in_oneof, is_timestamp, is_token, wrap,
};
use crate::{limits, names};

/// Comment width, excluding indent and slashes.
const WIDTH: usize = 100;

/// Each public message, its Go name, and the rest of the sentence that documents it.
#[rustfmt::skip]
const PUBLIC: [(&str, &str, &str); 15] = [
    ("NewTask", "Options", "are the options of a new task. All are optional."),
    ("CreateResponse", "Created", "is the result of a create."),
    ("Task", "TaskInfo", "is a task as the store has it. Payload and result are not decoded."),
    ("TaskError", "FailedAttempt", "is the error of a failed attempt."),
    ("Queue", "QueueInfo", "is a queue with its settings and task counts."),
    ("QueueSettings", "QueueConfig", "has a queue's settings. 0 stands for the default, which is unlimited unless stated otherwise."),
    ("QueueStatsResponse", "QueueStats", "are a queue's task counts by state, and its totals."),
    ("ListedQueue", "ListedQueue", "is a queue in a listing."),
    ("Group", "GroupInfo", "is a group with its own settings and task counts."),
    ("GroupSettings", "GroupConfig", "has the limits of one group. 0 stands for the queue's setting."),
    ("ListedWorkflow", "ListedWorkflow", "is a workflow in a listing."),
    ("StepCount", "StepCount", "is the number of a workflow's steps in one state."),
    ("Schedule", "Schedule", "is a schedule and the task that each tick creates."),
    ("Record", "Record", "is a key-value record."),
    ("Change", "Change", "is a record that was changed or deleted."),
];
const ENUMS: [(&str, &str, &str); 4] = [
    ("TaskState", "State", "is a task's state."),
    ("Cause", "Cause", "is why a task or an attempt has failed."),
    ("Wait", "Wait", "is why an unfinished task is not running."),
    (
        "WorkflowStatus",
        "WorkflowStatus",
        "is a workflow's status.",
    ),
];
/// The public message that clients send.
const SENT: &str = "NewTask";
/// The messages that clients change with a merge patch, the Go name of the patch, and what a reset restores.
const UPDATES: [(&str, &str, &str); 2] = [
    ("QueueSettings", "QueueUpdate", "their defaults"),
    ("GroupSettings", "GroupUpdate", "those of the queue"),
];
/// A pointer, because its 0 is a value like any other, which must override a queue's default options.
const PRIORITY: &str = "taskstore.v1.NewTask.priority";
const NOT_PUBLIC: [&str; 2] = [
    "taskstore.v1.NewTask.payload",
    "taskstore.v1.ListedQueue.recent",
];
/// Fields that handwritten code fills or reads: the message, the declaration and its comment.
#[rustfmt::skip]
const ADDED: [(&str, &str, &str); 1] = [
    ("Schedule", "RawPayload []byte", "Payload of the task that each tick creates."),
];

/// Returns the package `v1`: the field limits, the public names for error messages, and the JSON form of each message.
pub fn wire(pool: &DescriptorPool) -> String {
    let constant = |limit: limits::Limit| format!("const {} = {}\n", camel(&limit.name), limit.max);
    let constants: String = limits::all(pool).map(constant).collect();
    let messages: String = schema::messages(pool).map(wire_struct).collect();
    file(
        "package v1\n\n",
        &(constants + &option_names(pool) + &messages),
    )
}

/// Returns the function that translates the field names in an error message.
fn option_names(pool: &DescriptorPool) -> String {
    let case = |it: FieldDescriptor| {
        format!(
            "\tcase {:?}:\n\t\treturn {:?}\n",
            it.name(),
            public_name(&it)
        )
    };
    let cases: String = names::in_errors(pool).map(case).collect();
    format!(
        "\n// OptionName returns the public name of a field, and any other word as it is.
func OptionName(word string) string {{\n\tswitch word {{\n{cases}\t}}\n\treturn word\n}}\n"
    )
}

/// Returns the public types.
pub fn types(pool: &DescriptorPool) -> String {
    let mut code = String::new();
    for (proto, name, doc) in ENUMS {
        let found = pool.get_enum_by_name(&format!("{}.{proto}", schema::PACKAGE));
        code += &enumeration(&found.expect("the enum exists"), name, doc);
    }
    for (proto, name, doc) in PUBLIC {
        code += &public_struct(&message(pool, proto), name, doc);
    }
    code += &setting_names(&message(pool, "QueueSettings"));
    for (proto, name, restored) in UPDATES {
        code += &update_struct(&message(pool, proto), name, restored);
    }
    let head =
        "package taskstore\n\nimport (\n\t\"time\"\n\n\tv1 \"taskstore.dev/go/internal/v1\"\n)\n";
    file(head, &code)
}

fn message(pool: &DescriptorPool, name: &str) -> MessageDescriptor {
    let found = pool.get_message_by_name(&format!("{}.{name}", schema::PACKAGE));
    found.expect("the message exists")
}

/// Go's tools recognize a generated file by this exact form of its first line.
fn file(head: &str, code: &str) -> String {
    let origin = "from the .proto files by `cargo xtask generate`";
    format!("// Code generated {origin}. DO NOT EDIT.\n\n{head}{code}")
}

fn wire_struct(message: MessageDescriptor) -> String {
    // JSON has the fields of a request's lease in the request itself, which is what embedding does.
    let is_embedded = |field: &FieldDescriptor| field.name() == "lease" && !is_in_oneof(field);
    let (embedded, fields): (Vec<_>, Vec<_>) = message.fields().partition(is_embedded);
    let names = aligned(fields.iter().map(|field| camel(field.name())).collect());
    let types = aligned(fields.iter().map(wire_type).collect());
    let mut body = "\tLease\n".repeat(embedded.len());
    for ((field, name), go_type) in fields.iter().zip(names).zip(types) {
        let quoted = if is_token(field) { ",string" } else { "" };
        let tag = format!("`json:\"{},omitzero{quoted}\"`", field.name());
        body += &format!("\t{name} {go_type} {tag}\n");
    }
    match body.is_empty() {
        true => format!("\ntype {} struct{{}}\n", message.name()),
        false => format!("\ntype {} struct {{\n{body}}}\n", message.name()),
    }
}

fn wire_type(field: &FieldDescriptor) -> String {
    let item = match field.kind() {
        Kind::Message(inner) => inner.name().to_owned(),
        Kind::Enum(_) => "Enum".to_owned(),
        _ => scalar(field).trim_start_matches("time.").to_owned(),
    };
    match (field.is_list(), field.supports_presence()) {
        (true, _) => format!("[]{item}"),
        (_, true) => format!("*{item}"),
        _ => item,
    }
}

fn scalar(field: &FieldDescriptor) -> &'static str {
    match field.kind() {
        Kind::String => "string",
        Kind::Bytes => "[]byte",
        Kind::Bool => "bool",
        Kind::Int32 | Kind::Uint32 => "int",
        Kind::Sint64 => "int64",
        Kind::Uint64 if is_timestamp(field) => "time.Time",
        Kind::Uint64 if field.name().split('_').any(|word| word == "ms") => "time.Duration",
        Kind::Uint64 => "uint64",
        other => panic!("{other:?} has no Go type yet"),
    }
}

fn enumeration(proto: &EnumDescriptor, name: &str, doc: &str) -> String {
    let unspecified = proto.default_value();
    let prefix = unspecified.name().trim_end_matches("UNSPECIFIED");
    let doc = format!("{name} {doc} A newer store may report other values.");
    let mut code = format!("\n{}type {name} string\n", lines("", &doc));
    for value in proto.values().filter(|value| value.number() != 0) {
        let short = value.name().trim_start_matches(prefix);
        let doc = lines("", &comment(value.parent_file(), value.path()));
        code += &format!("\n{doc}const {name}{} {name} = {short:?}\n", camel(short));
    }
    code
}

fn public_struct(message: &MessageDescriptor, name: &str, doc: &str) -> String {
    let proto = message.name();
    let (mut declared, mut read, mut written) = (Vec::new(), String::new(), String::new());
    let is_public = |field: &FieldDescriptor| !NOT_PUBLIC.contains(&field.full_name());
    for field in message.fields().filter(is_public) {
        let (own, wire) = (public_name(&field), camel(field.name()));
        let (go_type, value) = public_field(&field, &format!("w.{wire}"));
        declared.push(format!("{}\t{own} {go_type}\n", field_doc(&field)));
        read += &format!("\tm.{own} = {value}\n");
        written += &match go_type.strip_prefix("time.") {
            Some(cast) => format!("\tw.{wire} = v1.{cast}(m.{own})\n"),
            None if field.full_name() == PRIORITY => format!("\tw.{wire} = orZero(m.{own})\n"),
            None => format!("\tw.{wire} = m.{own}\n"),
        };
    }
    for (_, declaration, doc) in ADDED.iter().filter(|(to, ..)| *to == proto) {
        declared.push(format!("{}\t{declaration}\n", lines("\t", doc)));
    }
    let (doc, declared) = (lines("", &format!("{name} {doc}")), declared.join("\n"));
    let mut code = format!(
        "\n{doc}type {name} struct {{\n{declared}}}\n
func read{name}(w *v1.{proto}) (m {name}) {{\n\tif w == nil {{\n\t\treturn m\n\t}}\n{read}\treturn m\n}}\n"
    );
    if proto == SENT {
        code += &format!("\nfunc (m *{name}) wire() (w v1.{proto}) {{\n{written}\treturn w\n}}\n");
    }
    code
}

/// Returns a constant for each queue setting. A group's limits have the same names.
fn setting_names(settings: &MessageDescriptor) -> String {
    let names = settings.fields().map(|field| public_name(&field));
    let constant = |(name, field): (String, FieldDescriptor)| {
        format!("\tSetting{name} Setting = {:?}\n", field.name())
    };
    let rows = aligned(names.collect()).into_iter().zip(settings.fields());
    let constants: String = rows.map(constant).collect();
    format!(
        "\n// Setting names a setting that a [QueueUpdate] or [GroupUpdate] resets.
type Setting string\n\nconst (\n{constants})\n"
    )
}

fn update_struct(message: &MessageDescriptor, name: &str, restored: &str) -> String {
    let config = named(&PUBLIC, message.name());
    let (mut declared, mut copied, mut written) = (String::new(), String::new(), String::new());
    for field in message.fields() {
        let (own, go_type) = (public_name(&field), scalar(&field));
        declared += &format!("{}\t{own} *{go_type}\n\n", field_doc(&field));
        copied += &format!("\tu.{own} = unlessZero(m.{own})\n");
        let value = match go_type.strip_prefix("time.") {
            Some(cast) => format!("(*v1.{cast})(u.{own})"),
            None => format!("u.{own}"),
        };
        written += &format!("\tp.set(Setting{own}, {value})\n");
    }
    format!(
        "\n// {name} changes the settings that are not nil, and keeps the others. The store rejects a 0, which
// would lift a limit: use Reset for that.
type {name} struct {{\n{declared}\t// Settings to restore to {restored}. Resetting a rate limit also resets its period.
\tReset []Setting\n}}\n
// AsUpdate returns an update with the settings that are not zero, for example to copy them.
func (m {config}) AsUpdate() (u {name}) {{\n{copied}\treturn u\n}}\n
func (u *{name}) wire() (patch, error) {{\n\tp := patch{{}}\n{written}\treturn p, p.reset(u.Reset)\n}}\n"
    )
}

/// Returns the Go name of a message or enum.
fn named(table: &[(&str, &'static str, &str)], proto: &str) -> &'static str {
    let row = table.iter().find(|(name, ..)| *name == proto);
    row.unwrap_or_else(|| panic!("{proto} has no public Go type"))
        .1
}

/// Returns a field's public type, and the expression that converts `wire` to it.
fn public_field(field: &FieldDescriptor, wire: &str) -> (String, String) {
    let (item, value) = match field.kind() {
        Kind::Message(inner) => {
            let name = named(&PUBLIC, inner.name());
            match field.is_list() {
                true => (name, format!("readAll({wire}, read{name})")),
                false => (name, format!("read{name}({wire})")),
            }
        }
        Kind::Enum(inner) => {
            let name = named(&ENUMS, inner.name());
            (name, format!("{name}({wire})"))
        }
        _ => match scalar(field) {
            name if field.supports_presence() => {
                return (format!("*{name}"), format!("(*{name})({wire})"));
            }
            name if field.full_name() == PRIORITY => {
                return (format!("*{name}"), format!("new({wire})"));
            }
            name if name.starts_with("time.") => (name, format!("{name}({wire})")),
            name => (name, wire.to_owned()),
        },
    };
    let list = if field.is_list() { "[]" } else { "" };
    (format!("{list}{item}"), value)
}

/// A name loses its `ms`, and a timestamp of one word gains `At`.
fn public_name(field: &FieldDescriptor) -> String {
    let plain = names::without_unit(field.name());
    match plain.as_str() {
        "payload" | "result" => format!("Raw{}", camel(&plain)),
        _ if is_timestamp(field) && !plain.contains('_') => camel(&plain) + "At",
        _ => camel(&plain),
    }
}

fn field_doc(field: &FieldDescriptor) -> String {
    let mut doc = description(field);
    if is_timestamp(field) {
        doc = doc.replace(TIMESTAMP, "Time").replace("; 0 ", "; zero ");
    }
    lines("\t", &doc)
}

/// Converts a name to Go's mixed caps.
fn camel(name: &str) -> String {
    let word = |word: &str| match word.to_upper_camel_case().as_str() {
        "Id" => "ID".to_owned(),
        "Ids" => "IDs".to_owned(),
        "Ttl" => "TTL".to_owned(),
        other => other.to_owned(),
    };
    name.split('_').map(word).collect()
}

/// Pads the cells of a column to one width.
fn aligned(cells: Vec<String>) -> Vec<String> {
    let width = cells.iter().map(String::len).max().unwrap_or_default();
    cells.iter().map(|cell| format!("{cell:width$}")).collect()
}

/// Wraps text into comment lines.
fn lines(indent: &str, text: &str) -> String {
    let lines = wrap(text, WIDTH);
    let line = |line: &String| format!("{indent}// {line}\n");
    lines.iter().map(line).collect()
}
