//! Pass-through task fields, such as trace context, which the store keeps but never interprets.
//!
//! `NewTask` and `Task` use the same numbers for these fields, starting at `FIRST`. Their bytes are cut from the
//! request, stored and hashed verbatim, and appended to the encoded task in a response. So members of different
//! versions agree on a field that only one of them knows, and a new field needs no code here.

use std::iter;

use bytes::Bytes;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, key_len, skip_field};
use prost::{DecodeError, Message};
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

/// The lowest number of a carried field.
pub const FIRST: u32 = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Carried(Bytes);

impl Carried {
    /// Copies the carried fields from an encoded `NewTask`, unless they are all empty or 0. Some JSON clients send
    /// every field, and that must not cost memory.
    pub fn of(task: &[u8]) -> Carried {
        let carried = || fields(task).filter(|(number, _)| *number >= FIRST);
        match carried()
            .all(|(number, field)| field.len() == key_len(number) + 1 && field.ends_with(&[0]))
        {
            true => Carried::default(),
            false => Carried(carried().flat_map(|(_, field)| field).copied().collect()),
        }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Decodes a `NewTask` without its carried fields: a later version may give one a type that old bytes do not match, and
/// must still read the log. The payload is copied, so that it does not keep the message alive.
pub fn decode_typed(task: &[u8]) -> Result<v1::NewTask, DecodeError> {
    let mut rest = v1::NewTask::default();
    for (_, field) in typed_fields(task) {
        rest.merge(field)?;
    }
    Ok(rest)
}

pub fn typed_fields(task: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    fields(task).filter(|(number, _)| *number < FIRST)
}

/// Yields each field's number and bytes, including its tag. Stops at the first malformed field.
pub fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    iter::from_fn(move || {
        // prost would allocate an error at the end of every message.
        let from_here = Some(message).filter(|rest| !rest.is_empty())?;
        let (number, wire_type) = decode_key(&mut message).ok()?;
        match wire_type {
            // Most fields are of this type, and `skip_field` is slow.
            WireType::LengthDelimited => {
                let length = decode_varint(&mut message).ok()?.try_into().ok()?;
                message = message.get(length..)?;
            }
            _ => skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?,
        }
        Some((number, &from_here[..from_here.len() - message.len()]))
    })
}
