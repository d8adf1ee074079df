//! Fields of a task that the store only carries, such as a trace.
//!
//! `NewTask` and `Task` have these fields under the same numbers, from `FIRST` on. The member that takes a create encodes
//! them once. From there on their bytes are copied and hashed as they are, and no rule can read them. So members of two
//! versions agree about a field that only one of them knows, and a new one needs no code here.

use bytes::{Buf, Bytes};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

/// The lowest number of a carried field.
pub const FIRST: u32 = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Carried(Bytes);

impl Carried {
    pub fn of(task: &v1::NewTask) -> Carried {
        let encoded = task.encode_to_vec();
        // prost writes fields in the order of their numbers.
        let mut rest = &encoded[..];
        while rest.has_remaining() {
            let from_here = rest;
            let (number, wire_type) = decode_key(&mut rest).expect("it was just encoded");
            if number >= FIRST {
                return Carried(Bytes::copy_from_slice(from_here));
            }
            skip_field(wire_type, number, &mut rest, DecodeContext::default())
                .expect("it was just encoded");
        }
        Carried::default()
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Puts the fields into the message of a task.
    pub fn show(&self, task: &mut v1::Task) {
        task.merge(self.0.clone())
            .expect("both messages have these fields");
    }
}
