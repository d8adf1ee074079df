//! Generates the server's table of messages and methods, which drives JSON, OpenAPI and CLI flags.

use protox::prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

use crate::limits;
use crate::schema::{self, NOT_IN_SCHEDULES, comment, description, is_in_oneof, is_read, is_token};

/// Fields that JSON omits. `code` is a gRPC status code.
const NOT_IN_JSON: [&str; 1] = ["taskstore.v1.ItemError.code"];

pub fn code(pool: &DescriptorPool) -> String {
    let messages: String = schema::messages(pool).map(message).collect();
    let methods: String = schema::methods(pool).map(method).collect();
    format!(
        "use super::{{Field, Kind, Message, Method, Names}};

pub static MESSAGES: &[Message] = &[\n{messages}];

pub static METHODS: &[Method] = &[\n{methods}];

/// The fields of `NewTask` that cannot apply to every run of a schedule.
pub const NOT_IN_SCHEDULES: &[&str] = &{NOT_IN_SCHEDULES:?};
"
    )
}

fn method(method: MethodDescriptor) -> String {
    let (service, request) = (method.parent_service(), method.input());
    format!(
        "    Method {{ service: {:?}, path: \"/{}/{}\", request: {:?}, is_read: {}, about: {:?} }},\n",
        service.name(),
        service.full_name(),
        method.name(),
        request.name(),
        is_read(&method),
        comment(method.parent_file(), method.path()),
    )
}

fn message(message: MessageDescriptor) -> String {
    let mut rows = String::new();
    for declared in message.fields() {
        match declared.kind() {
            _ if NOT_IN_JSON.contains(&declared.full_name()) => {}
            Kind::Message(lease) if declared.name() == "lease" && !is_in_oneof(&declared) => {
                let within = Some(declared.number());
                rows.extend(lease.fields().map(|member| field(&member, within)));
            }
            _ => rows += &field(&declared, None),
        }
    }
    format!(
        "    Message {{ name: {:?}, is_choice: {}, about: {:?}, fields: &[\n{rows}    ] }},\n",
        message.name(),
        !rows.is_empty() && message.fields().all(|field| is_in_oneof(&field)),
        comment(message.parent_file(), message.path()),
    )
}

fn field(field: &FieldDescriptor, within: Option<u32>) -> String {
    format!(
        "        Field {{ name: {:?}, camel_name: {:?}, number: {}, within: {within:?}, kind: Kind::{}, \
         is_list: {}, is_optional: {}, is_required: {}, rejects_empty: {}, bounds: &{:?}, about: {:?} }},\n",
        field.name(),
        field.json_name(),
        field.number(),
        kind(field),
        field.is_list(),
        field.supports_presence(),
        within.is_some() && is_token(field),
        limits::rejects_empty(field),
        limits::keywords(field),
        description(field),
    )
}

fn kind(field: &FieldDescriptor) -> String {
    let (name, message) = (field.name(), field.parent_message());
    let first_bytes = message.fields().find(|field| field.kind() == Kind::Bytes);
    match field.kind() {
        Kind::String => "Text".into(),
        Kind::Bytes if first_bytes.as_ref() == Some(field) => "Bytes { plain: \"json\" }".into(),
        Kind::Bytes => format!("Bytes {{ plain: \"{name}_json\" }}"),
        Kind::Bool => "Flag".into(),
        Kind::Uint32 => "Number { max: u32::MAX as u64 }".into(),
        Kind::Uint64 if is_token(field) => "Token".into(),
        Kind::Uint64 => "Number { max: u64::MAX }".into(),
        Kind::Sint64 => "Signed".into(),
        Kind::Enum(enum_type) => format!("Name({})", names(&enum_type)),
        Kind::Message(inner) => {
            let index = schema::messages(field.parent_pool()).position(|found| found == inner);
            format!("Message({})", index.expect("the message has a JSON form"))
        }
        other => panic!("{name} is of type {other:?}, which has no JSON form yet"),
    }
}

fn names(enum_type: &EnumDescriptor) -> String {
    let first = enum_type.default_value();
    let prefix = first.name().trim_end_matches("UNSPECIFIED");
    let short = |name: &str| name.trim_start_matches(prefix).to_owned();
    let values = enum_type
        .values()
        .map(|value| (short(value.name()), value.number()));
    let values: Vec<_> = values.collect();
    format!("Names {{ of_enum: {prefix:?}, values: &{values:?} }}")
}
