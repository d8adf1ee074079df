//! Descriptor queries shared by all generators.

use protox::prost_reflect::prost_types::method_options::IdempotencyLevel;
use protox::prost_reflect::{
    DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

use crate::limits;

/// `NewTask` fields that a schedule cannot set.
pub const NOT_IN_SCHEDULES: [&str; 10] = [
    "always",
    "cleanup",
    "delay_ms",
    "held",
    "id",
    "needs_success",
    "not_before_ms",
    "parent",
    "expires_ms",
    "waits_with",
];

pub const PACKAGE: &str = "taskstore.v1";
/// How the comment of a timestamp starts.
pub const TIMESTAMP: &str = "Unix time in milliseconds";
/// Files whose services have no HTTP/JSON form.
const GRPC_ONLY: [&str; 2] = ["taskstore/v1/admin.proto", "taskstore/v1/calls.proto"];

fn has_json_form(file: FileDescriptor) -> bool {
    file.package_name() == PACKAGE && !GRPC_ONLY.contains(&file.name())
}

/// Returns the messages that exist in both gRPC and JSON.
pub fn messages(pool: &DescriptorPool) -> impl Iterator<Item = MessageDescriptor> {
    pool.all_messages()
        .filter(|message| has_json_form(message.parent_file()) && message.name() != "FieldLimit")
}

pub fn fields(pool: &DescriptorPool) -> impl Iterator<Item = FieldDescriptor> {
    messages(pool).flat_map(|message| message.fields().collect::<Vec<_>>())
}

/// Returns whether a message is a request, or part of one.
pub fn is_sent(message: &MessageDescriptor) -> bool {
    let is_of_this_type = |field: &FieldDescriptor| field.kind().as_message() == Some(message);
    let mut holders = fields(message.parent_pool()).filter(is_of_this_type);
    message.name().ends_with("Request") || holders.any(|field| is_sent(field.parent_message()))
}

/// Returns whether the field is a point in time, as opposed to a duration.
pub fn is_timestamp(field: &FieldDescriptor) -> bool {
    description(field).starts_with(TIMESTAMP)
}

/// Returns the methods that exist in both gRPC and JSON.
pub fn methods(pool: &DescriptorPool) -> impl Iterator<Item = MethodDescriptor> {
    pool.services()
        .filter(|service| has_json_form(service.parent_file()))
        .flat_map(|service| service.methods().collect::<Vec<_>>())
}

/// Returns the comment above a declaration, as one line.
pub fn comment(file: FileDescriptor, path: &[i32]) -> String {
    let info = &file.file_descriptor_proto().source_code_info;
    let mut locations = info.iter().flat_map(|info| &info.location);
    let location = locations.find(|location| location.path == path);
    let text = location.map_or("", |location| location.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a field's comment, followed by its limit in words.
pub fn description(field: &FieldDescriptor) -> String {
    let comment = comment(field.parent_file(), field.path());
    let limit = limits::describe(field).unwrap_or_default();
    format!("{comment} {limit}").trim().to_owned()
}

pub fn is_read(method: &MethodDescriptor) -> bool {
    let options = method.method_descriptor_proto().options.as_ref();
    options.is_some_and(|options| options.idempotency_level() == IdempotencyLevel::NoSideEffects)
}

/// Returns whether the field is a token or revision. JSON has these as strings, which JavaScript cannot round.
pub fn is_token(field: &FieldDescriptor) -> bool {
    let name = field.name();
    field.kind() == Kind::Uint64 && (name.ends_with("token") || name.ends_with("revision"))
}

/// Returns whether the field is in a declared `oneof`, as opposed to the synthetic one of an `optional` field.
pub fn is_in_oneof(field: &FieldDescriptor) -> bool {
    field
        .containing_oneof()
        .is_some_and(|oneof| !oneof.is_synthetic())
}

/// Breaks `text` into lines of at most `width` bytes. A longer word gets a line of its own.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < width => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}
