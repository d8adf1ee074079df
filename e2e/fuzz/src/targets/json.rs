//! A JSON request. The input is the index of an operation and the body. The result must be valid protobuf, and must
//! survive being written as JSON and read again.

use std::sync::LazyLock;

use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage};

use crate::requests;
use server::handlers::operations;
use server::json::{JsonMessage, read};
use server::protocol::Message;

/// A create in forms that our writer does not produce.
const VARIANTS: &str = r#"{"namespace": "a", "queue": "a", "task": {"id": null, "kind": "\ud83d",
    "leaseMs": "1e3", "priority": 2.0, "json": {"a": [-1.5, true, "\ud83d\ude00"]}}}"#;

pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![[&[0], VARIANTS.as_bytes()].concat()];
    for (index, operation) in (0..).zip(operations::all()) {
        for request in requests::samples(operation.request) {
            seeds.push([vec![index], write(operation.request, &request, true).into()].concat());
        }
    }
    seeds
}

pub fn run(input: &[u8]) -> Option<()> {
    let (index, body) = input.split_first()?;
    let operation = operations::all().nth(usize::from(*index))?;
    let schema = operation.request;
    let request = read(schema, None, &[], body).ok()?;
    serde_json::from_str::<serde_json::Value>(&write(schema, &request, true)).unwrap();
    // Bytes may be written in two forms, and a request must have only one.
    let json = write(schema, &request, false);
    let again = read(schema, None, &[], json.as_bytes()).unwrap();
    assert_eq!(write(schema, &again, false), json);
    requests::serve(operation, request.into());
    Some(())
}

/// The writer expects canonical protobuf, in which no message is split into parts.
fn write(schema: &'static Message, encoded: &[u8], with_bytes: bool) -> String {
    static POOL: LazyLock<DescriptorPool> =
        LazyLock::new(|| DescriptorPool::decode(taskstore_proto::DESCRIPTORS).unwrap());
    let descriptor = POOL.get_message_by_name(&format!("taskstore.v1.{}", schema.name));
    let message = DynamicMessage::decode(descriptor.unwrap(), encoded).unwrap();
    let encoded = message.encode_to_vec();
    let written = JsonMessage::new(schema, &encoded, with_bytes);
    if schema.field("reset").is_none() {
        return serde_json::to_string(&written).unwrap();
    }
    // An update names only the settings that it changes.
    let mut update = serde_json::to_value(written).unwrap();
    if let Some(settings) = update.get_mut("settings").and_then(|it| it.as_object_mut()) {
        settings.retain(|_, value| *value != 0 && *value != false);
    }
    update.to_string()
}
