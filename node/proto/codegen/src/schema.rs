//! Questions about the compiled `.proto` files that all generators share.

use protox::prost_reflect::prost_types::method_options::IdempotencyLevel;
use protox::prost_reflect::{
    DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

/// The files whose services HTTP with JSON does not have: the admin port, and the stream of calls.
const FILES_OF_GRPC: [&str; 2] = ["taskstore/v1/admin.proto", "taskstore/v1/calls.proto"];

/// Returns the messages that both gRPC and JSON have.
pub fn messages(pool: &DescriptorPool) -> impl Iterator<Item = MessageDescriptor> {
    let all = pool.all_messages();
    all.filter(|message| !FILES_OF_GRPC.contains(&message.parent_file().name()))
}

/// Returns the methods that both gRPC and JSON have.
pub fn methods(pool: &DescriptorPool) -> impl Iterator<Item = MethodDescriptor> {
    pool.services()
        .filter(|service| !FILES_OF_GRPC.contains(&service.parent_file().name()))
        .flat_map(|service| service.methods().collect::<Vec<_>>())
}

/// Returns the comment above a part of a file and the comment behind it, each as one line.
pub fn comments(file: FileDescriptor, path: &[i32]) -> [String; 2] {
    let info = &file.file_descriptor_proto().source_code_info;
    let mut places = info.iter().flat_map(|info| &info.location);
    let place = places.find(|place| place.path == path);
    let place = place.cloned().unwrap_or_default();
    [place.leading_comments(), place.trailing_comments()]
        .map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Returns both comments of a part of a file as one text.
pub fn about(file: FileDescriptor, path: &[i32]) -> String {
    comments(file, path).join(" ").trim().to_owned()
}

pub fn is_read(method: &MethodDescriptor) -> bool {
    let options = method.method_descriptor_proto().options.as_ref();
    options.is_some_and(|options| options.idempotency_level() == IdempotencyLevel::NoSideEffects)
}

/// Returns whether JSON holds the number of a field as text.
pub fn is_token(field: &FieldDescriptor) -> bool {
    let name = field.name();
    field.kind() == Kind::Uint64 && (name.ends_with("token") || name.ends_with("revision"))
}

/// Returns whether the field is one of a `oneof`. The compiler makes such a group for each `optional` field, too.
pub fn is_of_choice(field: &FieldDescriptor) -> bool {
    field
        .containing_oneof()
        .is_some_and(|of| !of.is_synthetic())
}
