//! The protobuf descriptors of the services on the client port.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto, MethodDescriptorProto, ServiceDescriptorProto,
};
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor};
use tonic_reflection::pb::{v1, v1alpha};

/// It has a port of its own.
const ADMIN_SERVICE: &str = "taskstore.v1.Admin";

pub static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let sets = [
        taskstore_proto::DESCRIPTORS,
        // For the details of errors.
        tonic_types::pb::FILE_DESCRIPTOR_SET,
        v1::FILE_DESCRIPTOR_SET,
        v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let mut pool =
        DescriptorPool::decode(&*sets.concat()).expect("generated descriptors are valid");
    let added = pool.add_file_descriptor_proto(health_file());
    added.expect("the health descriptor is valid");
    pool
});

/// Each file without its comments. They have no source positions, which Go's protobuf library rejects.
static ENCODED: LazyLock<BTreeMap<String, Vec<u8>>> = LazyLock::new(|| {
    let file_type = POOL.get_message_by_name("google.protobuf.FileDescriptorProto");
    let file_type = file_type.expect("tasks.proto imports descriptor.proto");
    let encode = |file: FileDescriptor| {
        // prost's descriptor types would drop the `(limit)` options.
        let message = DynamicMessage::decode(file_type.clone(), &*file.encode_to_vec());
        let mut message = message.expect("it was just encoded");
        message.clear_field_by_name("source_code_info");
        (file.name().to_owned(), message.encode_to_vec())
    };
    POOL.files().map(encode).collect()
});

pub fn services() -> impl Iterator<Item = String> {
    let names = POOL.services().map(|it| it.full_name().to_owned());
    names.filter(|name| name != ADMIN_SERVICE)
}

pub fn file_of_symbol(symbol: &str) -> Option<FileDescriptor> {
    let (parent, name) = symbol.rsplit_once('.')?;
    let service = POOL.get_service_by_name(parent);
    let service = service.filter(|it| it.methods().any(|method| method.name() == name));
    let message = POOL.get_message_by_name(parent);
    let message = message.filter(|it| it.get_field_by_name(name).is_some());
    let files = [
        POOL.get_service_by_name(symbol)
            .or(service)
            .map(|it| it.parent_file()),
        POOL.get_message_by_name(symbol)
            .or(message)
            .map(|it| it.parent_file()),
        POOL.get_enum_by_name(symbol).map(|it| it.parent_file()),
        POOL.get_extension_by_name(symbol)
            .map(|it| it.parent_file()),
    ];
    files.into_iter().flatten().next()
}

/// Returns the file, followed by its transitive imports.
pub fn encode_with_imports(file: FileDescriptor) -> Vec<Vec<u8>> {
    let (mut files, mut pending) = (Vec::new(), vec![file]);
    while let Some(file) = pending.pop() {
        if !files.contains(&file) {
            pending.extend(file.dependencies());
            files.push(file);
        }
    }
    files.iter().map(|it| ENCODED[it.name()].clone()).collect()
}

fn health_file() -> FileDescriptorProto {
    let qualified = |name: &str| Some(format!(".grpc.health.v1.{name}"));
    let message = |name: &str, field: &str, kind: Type, type_name| DescriptorProto {
        name: Some(name.into()),
        field: vec![FieldDescriptorProto {
            name: Some(field.into()),
            number: Some(1),
            label: Some(Label::Optional.into()),
            r#type: Some(kind.into()),
            type_name,
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = message("HealthCheckRequest", "service", Type::String, None);
    let status_type = qualified("HealthCheckResponse.ServingStatus");
    let mut response = message("HealthCheckResponse", "status", Type::Enum, status_type);
    let statuses = (0..).zip(["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]);
    let statuses = statuses.map(|(number, name)| EnumValueDescriptorProto {
        name: Some(name.into()),
        number: Some(number),
        options: None,
    });
    response.enum_type.push(EnumDescriptorProto {
        name: Some("ServingStatus".into()),
        value: statuses.collect(),
        ..Default::default()
    });
    let methods = ["Check", "Watch"].map(|name| MethodDescriptorProto {
        name: Some(name.into()),
        input_type: qualified(request.name()),
        output_type: qualified(response.name()),
        server_streaming: Some(name == "Watch"),
        ..Default::default()
    });
    FileDescriptorProto {
        name: Some("grpc/health/v1/health.proto".into()),
        package: Some("grpc.health.v1".into()),
        syntax: Some("proto3".into()),
        message_type: vec![request, response],
        service: vec![ServiceDescriptorProto {
            name: Some("Health".into()),
            method: methods.into(),
            options: None,
        }],
        ..Default::default()
    }
}
