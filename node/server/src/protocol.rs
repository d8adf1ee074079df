//! The messages and methods that the `.proto` files describe. JSON, routes and the OpenAPI document follow
//! from them.
//!
//! The JSON form of a message is protobuf's own, with these differences:
//! - Members are written in snake_case. lowerCamelCase is read, too.
//! - Numbers of 64 bits are numbers. Only tokens and revisions are text, because JavaScript would round them.
//! - Values of an enum are written without the enum's name: `RUNNING` and not `TASK_STATE_RUNNING`.
//! - The members of a `lease` stand in the message itself.
//! - Beside bytes, which are Base64, the same may stand as plain JSON: see `Kind::Bytes`.

use std::sync::LazyLock;

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::method_options::IdempotencyLevel;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet};

/// The files whose services HTTP with JSON does not have: the admin port, and the stream of calls.
const FILES_OF_GRPC: [&str; 2] = ["taskstore/v1/admin.proto", "taskstore/v1/calls.proto"];
/// Fields that only gRPC has. The code of an item's error is one of gRPC.
const NOT_IN_JSON: [(&str, &str); 1] = [("ItemError", "code")];

static PROTOCOL: LazyLock<Protocol> = LazyLock::new(|| {
    let set = FileDescriptorSet::decode(taskstore_api::DESCRIPTORS);
    let files = set.expect("the build has encoded the descriptors").file;
    Protocol::new(
        files
            .iter()
            .filter(|file| !FILES_OF_GRPC.contains(&file.name())),
    )
});

struct Protocol {
    messages: Vec<Message>,
    methods: Vec<Method>,
}

#[derive(Debug)]
pub struct Message {
    pub name: String,
    pub about: String,
    pub fields: Vec<Field>,
    /// Whether the message has exactly one of its fields.
    pub is_choice: bool,
}

/// A member of a message's JSON form.
#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub camel_name: String,
    pub about: String,
    pub number: u32,
    /// The number of the field whose message holds this one, for members of a lease.
    pub within: Option<u32>,
    pub kind: Kind,
    pub is_list: bool,
    /// Whether a message may lack the field, so that it has no default.
    pub is_optional: bool,
    /// Whether a request without the field cannot be meant.
    pub is_required: bool,
}

#[derive(Debug)]
pub enum Kind {
    Text,
    /// `plain` is the member that holds the same bytes as plain JSON.
    Bytes {
        plain: String,
    },
    Flag,
    Number {
        max: u64,
    },
    /// A number of 64 bits that may be negative.
    Signed,
    /// A number that JSON holds as text.
    Token,
    /// A value of an enum, by its name.
    Name(Names),
    /// The index of a message.
    Message(usize),
}

/// The values of an enum, without the enum's name that each begins with.
#[derive(Debug)]
pub struct Names {
    of_enum: String,
    values: Vec<(String, u64)>,
}

impl Names {
    /// Returns all names but that of the value 0, which is an unset one.
    pub fn all(&self) -> Vec<&str> {
        let set = self.values.iter().filter(|(_, number)| *number != 0);
        set.map(|(name, _)| name.as_str()).collect()
    }

    pub fn name(&self, number: u64) -> Option<&str> {
        let found = self.values.iter().find(|(_, value)| *value == number)?;
        Some(&found.0)
    }

    /// Returns the number of a value, named with or without the name of the enum.
    pub fn number(&self, name: &str) -> Option<u64> {
        let name = name.strip_prefix(&self.of_enum).unwrap_or(name);
        let found = self.values.iter().find(|(value, _)| value == name)?;
        Some(found.1)
    }
}

/// A method of gRPC.
#[derive(Debug)]
pub struct Method {
    pub service: String,
    pub path: String,
    pub about: String,
    /// Whether the method changes nothing, as far as the `.proto` says so.
    pub is_read: bool,
    request: String,
}

/// Returns a message by its name without the package.
pub fn message(name: &str) -> &'static Message {
    let mut messages = PROTOCOL.messages.iter();
    let found = messages.find(|message| message.name == name);
    found.unwrap_or_else(|| panic!("{name} is no message of the protocol"))
}

/// Returns the message that a field holds.
pub fn at(index: usize) -> &'static Message {
    &PROTOCOL.messages[index]
}

#[cfg(test)]
pub fn all_methods() -> &'static [Method] {
    &PROTOCOL.methods
}

/// Returns the method that takes this request. Some requests are only for HTTP.
pub fn method(request: &str) -> Option<&'static Method> {
    let mut methods = PROTOCOL.methods.iter();
    methods.find(|method| method.request == request)
}

impl Message {
    /// Finds a field by either of its two names.
    pub fn field(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| field.name == name || field.camel_name == name)
    }

    /// Finds the field of bytes for which the member `name` stands.
    pub fn field_of_plain(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| matches!(&field.kind, Kind::Bytes { plain } if plain == name))
    }
}

/// A message with its place in a file.
struct Source<'a> {
    file: &'a FileDescriptorProto,
    at: i32,
    message: &'a DescriptorProto,
}

impl Protocol {
    fn new<'a>(files: impl Iterator<Item = &'a FileDescriptorProto> + Clone) -> Protocol {
        let sources = files.clone().flat_map(|file| {
            let messages = (0..).zip(&file.message_type);
            messages.map(move |(at, message)| Source { file, at, message })
        });
        let sources: Vec<Source> = sources.collect();
        Protocol {
            messages: sources
                .iter()
                .map(|source| source.message(&sources))
                .collect(),
            methods: files.flat_map(methods).collect(),
        }
    }
}

fn methods(file: &FileDescriptorProto) -> impl Iterator<Item = Method> {
    (0..).zip(&file.service).flat_map(move |(at, service)| {
        let named = |(method_at, method): (i32, &prost_types::MethodDescriptorProto)| Method {
            service: service.name().to_owned(),
            path: format!("/{}.{}/{}", file.package(), service.name(), method.name()),
            about: about(file, &[6, at, 2, method_at]),
            is_read: method.options.as_ref().is_some_and(|options| {
                options.idempotency_level() == IdempotencyLevel::NoSideEffects
            }),
            request: last(method.input_type()).to_owned(),
        };
        let methods = (0..).zip(&service.method).map(named);
        methods.collect::<Vec<_>>()
    })
}

/// Returns the name of a type without its package.
fn last(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// Returns the comment above a part of a file. The numbers of `path` are those of descriptor.proto.
fn about(file: &FileDescriptorProto, path: &[i32]) -> String {
    let places = file.source_code_info.iter().flat_map(|info| &info.location);
    let mut comments = places
        .filter(|place| place.path == path)
        .filter_map(|place| place.leading_comments.as_deref());
    let words = comments.next().unwrap_or_default().split_whitespace();
    words.collect::<Vec<_>>().join(" ")
}

impl Source<'_> {
    fn message(&self, all: &[Source]) -> Message {
        let name = self.message.name();
        let mut fields: Vec<Field> = Vec::new();
        for (at, field) in (0..).zip(&self.message.field) {
            if NOT_IN_JSON.contains(&(name, field.name())) {
                continue;
            }
            if field.name() != "lease" || is_of_choice(field) {
                fields.push(self.field(at, field, None, all, &fields));
                continue;
            }
            let lease = &all[index(all, field.type_name())];
            for (at, member) in (0..).zip(&lease.message.field) {
                let within = Some(field.number() as u32);
                fields.push(lease.field(at, member, within, all, &fields));
            }
        }
        Message {
            name: name.to_owned(),
            about: about(self.file, &[4, self.at]),
            fields,
            is_choice: !self.message.field.is_empty()
                && self.message.field.iter().all(is_of_choice),
        }
    }

    fn field(
        &self,
        at: i32,
        field: &FieldDescriptorProto,
        within: Option<u32>,
        all: &[Source],
        before: &[Field],
    ) -> Field {
        let kind = self.kind(field, all, before);
        let is_list = field.label() == Label::Repeated;
        Field {
            name: field.name().to_owned(),
            camel_name: field.json_name().to_owned(),
            about: about(self.file, &[4, self.at, 2, at]),
            number: field.number() as u32,
            within,
            is_list,
            is_optional: !is_list
                && (field.oneof_index.is_some() || matches!(kind, Kind::Message(_))),
            is_required: within.is_some() && matches!(kind, Kind::Token),
            kind,
        }
    }

    fn kind(&self, field: &FieldDescriptorProto, all: &[Source], before: &[Field]) -> Kind {
        let name = field.name();
        let is_token = name.ends_with("token") || name.ends_with("revision");
        match field.r#type() {
            Type::String => Kind::Text,
            Type::Bytes => {
                let is_bytes = |field: &Field| matches!(field.kind, Kind::Bytes { .. });
                Kind::Bytes {
                    plain: match before.iter().any(is_bytes) {
                        true => format!("{name}_json"),
                        false => "json".to_owned(),
                    },
                }
            }
            Type::Bool => Kind::Flag,
            Type::Uint32 => Kind::Number {
                max: u32::MAX.into(),
            },
            Type::Uint64 if is_token => Kind::Token,
            Type::Uint64 => Kind::Number { max: u64::MAX },
            Type::Sint64 => Kind::Signed,
            Type::Enum => Kind::Name(self.names(last(field.type_name()))),
            Type::Message => Kind::Message(index(all, field.type_name())),
            other => panic!("{name} is of type {other:?}, which has no JSON form yet"),
        }
    }

    fn names(&self, name: &str) -> Names {
        let mut enums = self.file.enum_type.iter();
        let found = enums.find(|found| found.name() == name);
        let values = &found.expect("an enum of the same file").value;
        let first = values.first().map_or("", |value| value.name());
        let of_enum = first.trim_end_matches("UNSPECIFIED");
        let values = values.iter().map(|value| {
            let name = value.name();
            let short = name.strip_prefix(of_enum).unwrap_or(name);
            (short.to_owned(), value.number() as u64)
        });
        Names {
            values: values.collect(),
            of_enum: of_enum.to_owned(),
        }
    }
}

fn is_of_choice(field: &FieldDescriptorProto) -> bool {
    field.oneof_index.is_some() && !field.proto3_optional()
}

fn index(all: &[Source], type_name: &str) -> usize {
    let mut messages = all.iter();
    let found = messages.position(|source| source.message.name() == last(type_name));
    found.unwrap_or_else(|| panic!("{type_name} is no message of the protocol"))
}

/// Returns the only message of a file, for tests of fields that no single message of the protocol has.
#[cfg(test)]
pub fn message_of(file: &FileDescriptorProto) -> &'static Message {
    let protocol = Box::leak(Box::new(Protocol::new(std::iter::once(file))));
    &protocol.messages[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_its_members_with_their_comments() {
        let complete = message("CompleteRequest");
        let members = complete.fields.iter().map(|field| field.name.as_str());
        let members: Vec<&str> = members.collect();
        let expected = ["namespace", "id", "lease_token", "key", "result"];
        assert_eq!(members, expected);
        let token = complete.field("leaseToken").unwrap();
        assert!(token.is_required && token.within == Some(1));
        assert!(complete.field_of_plain("json").is_some());
        let task = message("Task");
        assert_eq!(task.field_of_plain("json").unwrap().name, "payload");
        assert_eq!(task.field_of_plain("result_json").unwrap().name, "result");
        let abandonments = task.field("abandonments").unwrap();
        assert_eq!(abandonments.about, "Counts leases that expired.");
        let Kind::Name(states) = &task.field("state").unwrap().kind else {
            panic!("{task:?}")
        };
        assert_eq!(states.number("RUNNING"), Some(3));
        assert_eq!(states.number("TASK_STATE_RUNNING"), Some(3));
        assert!(message("Settle").is_choice && !task.is_choice);
        let path = |request: &str| method(request).map(|method| method.path.as_str());
        assert_eq!(path("ClaimRequest"), Some("/taskstore.v1.Tasks/Claim"));
        assert_eq!(path("GetRecordsRequest"), Some("/taskstore.v1.Records/Get"));
        assert_eq!(path("PutRecordRequest"), None);
    }
}
