//! Handles fields from newer clients, which prost would silently drop.
//!
//! An unknown queue setting, filter field or task field is rejected, because ignoring it could lift a limit or widen a
//! bulk action. The exception is a task's pass-through ("carried") fields, which are stored as sent and added to
//! responses.

use std::slice;

use ::bytes::Bytes;
use prost::Name;
use prost::encoding::{bytes, decode_key, decode_varint};
use taskstore_wire::v1;

use crate::error::{ApiResult, Problem};
use crate::protocol::{self, Field, Kind, Message};
use state::model::carried::fields;
use state::model::{Carried, carried};

/// A new task as the client encoded it.
#[derive(Debug, Default)]
pub enum RawTask {
    #[default]
    Absent,
    Whole(Bytes),
    /// A task that was sent in several parts. They may hold more than the decoded request, because a decoder drops a
    /// part when another case of its `oneof` follows.
    Parts(Vec<u8>),
}

impl RawTask {
    fn add(&mut self, part: &Bytes) {
        match self {
            RawTask::Absent => *self = RawTask::Whole(part.clone()),
            RawTask::Whole(first) => *self = RawTask::Parts([&first[..], part].concat()),
            RawTask::Parts(parts) => parts.extend_from_slice(part),
        }
    }
}

/// Whether a message can contain new tasks, queue settings or a filter.
pub fn needs_scan(message: &Message) -> bool {
    [v1::NewTask::NAME, v1::QueueSettings::NAME, v1::Filter::NAME].contains(&message.name)
        || messages_in(message).any(|(_, inner)| needs_scan(inner))
}

/// Rejects unknown fields in a well-formed request, and returns its new tasks by list index.
pub fn scan_request(request: &Message, encoded: &Bytes) -> ApiResult<Vec<RawTask>> {
    let mut found = Vec::new();
    scan(request, encoded, 0, &mut found)?;
    Ok(found)
}

fn scan(
    message: &Message,
    encoded: &Bytes,
    position: usize,
    found: &mut Vec<RawTask>,
) -> ApiResult<()> {
    if message.name == v1::NewTask::NAME {
        reject_unknown("task", message, carried::typed_fields(encoded))?;
        found.resize_with(found.len().max(position + 1), RawTask::default);
        found[position].add(encoded);
        return Ok(());
    }
    if message.name == v1::QueueSettings::NAME {
        return reject_unknown("settings", message, fields(encoded));
    }
    if message.name == v1::Filter::NAME {
        return reject_unknown("filter", message, fields(encoded));
    }
    for (outer, inner) in messages_in(message) {
        let items = fields(encoded).filter(|(number, _)| *number == outer.number);
        for (index, (_, item)) in items.enumerate() {
            // A singular field may come in several parts, which protobuf merges.
            let position = if outer.is_list { index } else { position };
            scan(inner, &encoded.slice_ref(content(item)), position, found)?;
        }
    }
    Ok(())
}

fn reject_unknown<'a>(
    name: &str,
    message: &Message,
    sent: impl Iterator<Item = (u32, &'a [u8])>,
) -> ApiResult<()> {
    for (number, _) in sent {
        if !message.fields.iter().any(|known| known.number == number) {
            let constraint =
                format!("has unknown field number {number}, which requires a newer store");
            return Err(Problem::field(name, constraint));
        }
    }
    Ok(())
}

/// Appends the pass-through fields to the tasks in an encoded response, in order.
pub fn restore_carried(response: &Message, encoded: Vec<u8>, carried: &[Carried]) -> Vec<u8> {
    match carried.iter().all(|task| task.bytes().is_empty()) {
        true => encoded,
        false => with_carried(response, &encoded, &mut carried.iter()),
    }
}

fn with_carried(message: &Message, encoded: &[u8], carried: &mut slice::Iter<Carried>) -> Vec<u8> {
    if message.name == v1::Task::NAME {
        return [encoded, carried.next().map_or(&[], Carried::bytes)].concat();
    }
    let mut out = Vec::with_capacity(encoded.len());
    for (number, field) in fields(encoded) {
        match messages_in(message).find(|(outer, _)| outer.number == number) {
            Some((_, inner)) => bytes::encode(
                number,
                &with_carried(inner, content(field), carried),
                &mut out,
            ),
            None => out.extend_from_slice(field),
        }
    }
    out
}

/// Returns the message-typed fields with their types.
fn messages_in(message: &Message) -> impl Iterator<Item = (&Field, &'static Message)> {
    message.fields.iter().filter_map(|field| match field.kind {
        Kind::Message(inner) => Some((field, protocol::at(inner))),
        _ => None,
    })
}

/// Strips the tag and length of a field.
fn content(mut field: &[u8]) -> &[u8] {
    let _ = (decode_key(&mut field), decode_varint(&mut field));
    field
}

#[cfg(test)]
mod tests {
    use prost::encoding::uint64;

    use super::*;

    /// Whether a request is rejected if the message at `path` has a field with this number.
    fn is_rejected(request: &str, path: &[&str], number: u32) -> bool {
        let mut numbers = Vec::new();
        let mut message = protocol::message(request);
        for name in path {
            let field = message.field(name).unwrap();
            let Kind::Message(inner) = field.kind else {
                panic!("{name} is no message");
            };
            numbers.push(field.number);
            message = protocol::at(inner);
        }
        let mut encoded = Vec::new();
        uint64::encode(number, &1, &mut encoded);
        for number in numbers.into_iter().rev() {
            let inner = std::mem::take(&mut encoded);
            bytes::encode(number, &inner, &mut encoded);
        }
        scan_request(protocol::message(request), &encoded.into()).is_err()
    }

    #[test]
    fn unknown_task_fields_are_rejected_unless_pass_through() {
        for (request, path) in [
            ("CreateRequest", &["task"][..]),
            ("CreateBatchRequest", &["tasks"]),
            ("WriteRequest", &["effects", "create", "task"]),
        ] {
            assert!(is_rejected(request, path, 99), "{request}");
            assert!(!is_rejected(request, path, 5), "{request}: the priority");
            assert!(!is_rejected(request, path, 999), "{request}: a carried one");
            assert!(!is_rejected(request, &[], 99), "{request}: not of the task");
        }
    }
}
