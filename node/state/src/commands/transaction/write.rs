//! The transaction command. Persisted as postcard: variants and fields are only ever appended.

use serde::{Deserialize, Serialize};

use super::context::HeldLease;
use super::effect::Effect;
use crate::model::{Key, Name, NewTask, payload_hash};
use crate::store::State;

/// The feature level at which records and writes start.
pub const RECORDS_LEVEL: u32 = 2;

/// Conditions, then effects, on records and tasks: all of it or nothing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Write {
    pub namespace: Name,
    /// A write that is sent again keeps its id and gets the answer of the first.
    pub request_id: String,
    /// First 128 bits of BLAKE3 over conditions and effects as the caller sent them, made by the member that
    /// took the request. It tells another write under the same id.
    pub body_hash: [u8; 16],
    pub conditions: Vec<Condition>,
    pub effects: Vec<Effect>,
    /// The caller still waits. If the write cannot be done yet, apply remembers no answer, so that the leader can
    /// try it again. The last try, at the end of the wait, is without this, and its answer is remembered.
    pub waits: bool,
}

impl Write {
    /// The feature level at which all effects of the write have started.
    pub fn level(&self) -> u32 {
        let levels = self.effects.iter().map(Effect::level);
        levels.max().unwrap_or(RECORDS_LEVEL)
    }

    /// The tasks that the write may create.
    pub fn new_tasks(&self) -> impl Iterator<Item = &NewTask> {
        let created = self.effects.iter().filter_map(Effect::creates);
        created.map(|(_, task)| task)
    }

    pub fn adds_data(&self) -> bool {
        self.effects.iter().any(|effect| effect.rule().adds_data())
    }

    pub fn may_grow(&self, state: &State) -> bool {
        let mut effects = self.effects.iter();
        effects.any(|effect| effect.rule().may_grow(state, &self.namespace))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The record has this revision; 0: there is none.
    Record {
        key: Key,
        revision: u64,
    },
    Lease(HeldLease),
}

/// The outcome that a write would have now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteForecast {
    Done,
    /// A record of these has to change first.
    Waits(Vec<Key>),
    /// An error or the answer of an earlier copy, which apply alone gives.
    Rejected,
}

/// The id under which a write is remembered. A name has no 0 byte, so no two writes share one by accident.
pub fn write_id(write: &Write) -> [u8; 16] {
    let (namespace, request_id) = (write.namespace.as_str(), write.request_id.as_str());
    payload_hash(&[namespace.as_bytes(), b"\0", request_id.as_bytes()].concat())
}
