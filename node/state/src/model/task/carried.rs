//! Fields of a task that the store only carries, such as a trace.
//!
//! `NewTask` and `Task` have these fields under the same numbers, from `FIRST` on. Their bytes are cut out of the request,
//! copied and hashed as they are, and appended to the encoded task of an answer. No rule can read them. So members of two
//! versions agree about a field that only one of them knows, and a new one needs no code in a member.

use std::iter;

use bytes::Bytes;
use prost::encoding::{DecodeContext, decode_key, key_len, skip_field};
use prost::{DecodeError, Message};
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

/// The lowest number of a carried field.
pub const FIRST: u32 = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Carried(Bytes);

impl Carried {
    /// Copies the carried fields out of an encoded `NewTask`. A task whose carried fields are all empty or 0 has none:
    /// some clients of JSON send every field, and their tasks must not take memory for that.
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

/// Decodes a `NewTask` without its carried fields. A later version may give one of those a type that its bytes do not
/// fit, and still has to read the log. The payload is a copy, so that it does not keep the message in memory.
pub fn decode_rest(task: &[u8]) -> Result<v1::NewTask, DecodeError> {
    let mut rest = v1::NewTask::default();
    for (_, field) in typed_fields(task) {
        rest.merge(field)?;
    }
    Ok(rest)
}

/// Returns the fields of an encoded `NewTask` that are not carried.
pub fn typed_fields(task: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    fields(task).filter(|(number, _)| *number < FIRST)
}

/// Returns each field of an encoded message: its number, and all its bytes from its key on. A malformed message ends early.
pub fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    iter::from_fn(move || {
        // prost would allocate an error at the end of every message.
        let from_here = Some(message).filter(|rest| !rest.is_empty())?;
        let (number, wire_type) = decode_key(&mut message).ok()?;
        skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
        Some((number, &from_here[..from_here.len() - message.len()]))
    })
}
