//! Generates the Go client's types and constants, already formatted for gofmt.
//!
//! The internal package `v1` has the JSON form of every message. The messages in [`PUBLIC`] also get a documented type
//! with Go's own times and durations, and its conversions.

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
    ("QueueRules", "QueueConfig", "has a queue's settings. 0 selects the default, which is unlimited unless stated otherwise."),
    ("QueueStatsResponse", "QueueStats", "are a queue's task counts by state, and its totals."),
    ("ListedQueue", "ListedQueue", "is a queue in a listing."),
    ("Group", "GroupInfo", "is a group with its own settings and task counts."),
    ("GroupLimits", "GroupConfig", "has the limits of one group. 0 selects the queue's setting."),
    ("ListedWorkflow", "ListedWorkflow", "is a workflow in a listing."),
    ("StepCount", "StepCount", "is the number of a workflow's steps in one state."),
    ("Schedule", "Schedule", "is a schedule and the task that each tick creates."),
    ("Record", "Record", "is a key-value record."),
    ("Change", "Change", "is a record that was changed or deleted."),
];
const ENUMS: [(&str, &str, &str); 3] = [
    ("TaskState", "State", "is a task's state."),
    ("Wait", "Wait", "is why an unfinished task is not running."),
    (
        "WorkflowStatus",
        "WorkflowStatus",
        "is a workflow's status.",
    ),
];
/// The public messages that clients send.
const SENT: [&str; 3] = ["GroupLimits", "NewTask", "QueueRules"];
const NOT_PUBLIC: [&str; 2] = [
    "taskstore.v1.NewTask.payload",
    "taskstore.v1.ListedQueue.recent",
];
/// Fields that handwritten code fills or reads: the message, the declaration and its comment.
#[rustfmt::skip]
const ADDED: [(&str, &str, &str); 2] = [
    ("NewTask", "Delay time.Duration", "Delay from now. An alternative to NotBefore."),
    ("Schedule", "RawPayload []byte", "Payload of the task that each tick creates."),
];
/// The names that earlier releases gave to fields, where they are not the standard ones.
const EARLIER_NAMES: [(&str, &str); 11] = [
    ("abandoned_total", "AbandonedTotal"),
    ("abandonments", "Abandonments"),
    ("crashes_max", "MaxCrashes"),
    ("drop", "Drop"),
    ("group_running_max", "GroupConcurrency"),
    ("limits", "Limits"),
    ("retry_ms_first", "InitialBackoff"),
    ("retry_ms_max", "MaxBackoff"),
    ("rules", "Settings"),
    ("running_max", "Concurrency"),
    ("start_by_ms", "StartBy"),
];
/// Programs compare these types with `==` and pass them back, so they cannot have two fields for one setting.
const EARLIER_TYPES: [(&str, &str); 2] = [
    ("GroupLimits", "GroupLimits"),
    ("QueueRules", "QueueSettings"),
];

#[derive(Clone, Copy)]
enum Naming<'a> {
    /// The standard names, each followed by its deprecated one.
    Standard,
    /// Only the earlier names, in a type that is deprecated as a whole.
    Earlier { successor: &'a str },
}

/// Returns the package `v1`: the field limits, the public names for error messages, and the JSON form of each message.
pub fn wire(pool: &DescriptorPool) -> String {
    let constant = |limit: limits::Limit| format!("const {} = {}\n", camel(&limit.name), limit.max);
    let constants: String = limits::all(pool).map(constant).collect();
    let messages: String = schema::messages(pool).map(wire_struct).collect();
    let options = names::in_errors(pool).map(|it| (it.name().to_owned(), public_name(&it)));
    let earlier = |it: FieldDescriptor| Some((public_name(&it), earlier_name(&it)?.to_owned()));
    let earlier = names::in_errors(pool).filter_map(earlier);
    let names = lookup("OptionName", "the public name of a field", options)
        + &lookup("EarlierName", "the earlier name of an option", earlier);
    file("package v1\n\n", &(constants + &names + &messages))
}

/// Returns a function that translates words.
fn lookup(name: &str, doc: &str, words: impl Iterator<Item = (String, String)>) -> String {
    let case = |(from, to)| format!("\tcase {from:?}:\n\t\treturn {to:?}\n");
    let cases: String = words.map(case).collect();
    format!(
        "\n// {name} returns {doc}, and any other word as it is.
func {name}(word string) string {{\n\tswitch word {{\n{cases}\t}}\n\treturn word\n}}\n"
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
        let found = pool.get_message_by_name(&format!("{}.{proto}", schema::PACKAGE));
        let message = found.expect("the message exists");
        code += &public_struct(&message, name, doc, Naming::Standard);
        if let Some(earlier) = earlier_type(&message) {
            code += &public_struct(&message, earlier, doc, Naming::Earlier { successor: name });
        }
    }
    let head = "package taskstore\n\nimport (\n\t\"cmp\"\n\t\"time\"\n\n\tv1 \"taskstore.dev/go/internal/v1\"\n)\n";
    file(head, &code)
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

fn public_struct(message: &MessageDescriptor, name: &str, doc: &str, naming: Naming) -> String {
    let proto = message.name();
    let (mut declared, mut read, mut written) = (Vec::new(), String::new(), String::new());
    let is_public = |field: &FieldDescriptor| !NOT_PUBLIC.contains(&field.full_name());
    for field in message.fields().filter(is_public) {
        let wire = camel(field.name());
        let (go_type, value) = public_field(&field, &format!("w.{wire}"));
        let mut given = Vec::new();
        for (own, doc) in struct_fields(&field, naming) {
            declared.push(format!("{doc}\t{own} {go_type}\n"));
            read += &format!("\tm.{own} = {value}\n");
            given.push(format!("m.{own}"));
        }
        let given = match given.as_slice() {
            [only] => only.clone(),
            _ => format!("cmp.Or({})", given.join(", ")),
        };
        written += &match go_type.strip_prefix("time.") {
            Some(cast) => format!("\tw.{wire} = v1.{cast}({given})\n"),
            None => format!("\tw.{wire} = {given}\n"),
        };
    }
    for (_, declaration, doc) in ADDED.iter().filter(|(to, ..)| *to == proto) {
        declared.push(format!("{}\t{declaration}\n", lines("\t", doc)));
    }
    let (mut doc, declared) = (lines("", &format!("{name} {doc}")), declared.join("\n"));
    if let Naming::Earlier { successor } = naming {
        doc += &format!("//\n// Deprecated: Use [{successor}].\n");
    }
    let mut code = format!(
        "\n{doc}type {name} struct {{\n{declared}}}\n
func read{name}(w *v1.{proto}) (m {name}) {{\n\tif w == nil {{\n\t\treturn m\n\t}}\n{read}\treturn m\n}}\n"
    );
    if SENT.contains(&proto) {
        code += &format!("\nfunc (m *{name}) wire() (w v1.{proto}) {{\n{written}\treturn w\n}}\n");
    }
    code
}

/// Returns the name and comment of each struct field for a field of a message.
fn struct_fields(field: &FieldDescriptor, naming: Naming) -> Vec<(String, String)> {
    let (standard, doc) = (public_name(field), field_doc(field));
    let deprecated = |successor: &str| format!("\t// Deprecated: Use {successor}.\n");
    let holds_settings = field.kind().as_message().and_then(earlier_type).is_some();
    match (earlier_name(field).map(str::to_owned), naming) {
        (None, _) => vec![(standard, doc)],
        (Some(earlier), Naming::Earlier { .. }) => vec![(earlier, doc)],
        (Some(earlier), _) if holds_settings => vec![(earlier, deprecated("the method Config"))],
        _ if earlier_type(field.parent_message()).is_some() => vec![(standard, doc)],
        (Some(earlier), _) => vec![(standard.clone(), doc), (earlier, deprecated(&standard))],
    }
}

/// Returns a field's public type, and the expression that converts `wire` to it.
fn public_field(field: &FieldDescriptor, wire: &str) -> (String, String) {
    let named = |table: &[(&str, &'static str, &str)], proto: &str| {
        let row = table.iter().find(|(name, ..)| *name == proto);
        row.unwrap_or_else(|| panic!("{proto} has no public Go type"))
            .1
    };
    let (item, value) = match field.kind() {
        Kind::Message(inner) => {
            let name = earlier_type(&inner).unwrap_or_else(|| named(&PUBLIC, inner.name()));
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
            name if name.starts_with("time.") => (name, format!("{name}({wire})")),
            name => (name, wire.to_owned()),
        },
    };
    let list = if field.is_list() { "[]" } else { "" };
    (format!("{list}{item}"), value)
}

pub fn earlier_name(field: &FieldDescriptor) -> Option<&'static str> {
    let row = EARLIER_NAMES.iter().find(|(api, _)| *api == field.name());
    row.map(|(_, name)| *name)
}

fn earlier_type(message: &MessageDescriptor) -> Option<&'static str> {
    let row = EARLIER_TYPES.iter().find(|(api, _)| *api == message.name());
    row.map(|(_, name)| *name)
}

/// A name loses its `ms`, and a timestamp of one word gains `At`.
fn public_name(field: &FieldDescriptor) -> String {
    let plain = names::without_unit(&names::standard(field));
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
