//! The transaction command. Persisted as postcard: only append variants and fields.

use serde::{Deserialize, Serialize};

use crate::commands::{Effect, HeldLease};
use crate::data::State;
use crate::model::{Key, Name, NewTask, payload_hash};

/// A transaction: if all conditions hold, all effects are applied atomically.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Write {
    pub namespace: Name,
    /// The idempotency key: a retry gets the outcome of the first attempt.
    pub request_id: String,
    /// The first 128 bits of BLAKE3 over the conditions and effects, computed by the receiving member. It detects a
    /// reused request id.
    pub body_hash: [u8; 16],
    pub conditions: Vec<Condition>,
    pub effects: Vec<Effect>,
    /// Whether the caller is still waiting. If so, a blocked outcome is not stored and the leader can try again. The
    /// final attempt clears this flag.
    pub waits: bool,
}

impl Write {
    pub fn new_tasks(&self) -> impl Iterator<Item = &NewTask> {
        let created = self.effects.iter().filter_map(Effect::creates);
        created.map(|(_, task)| task)
    }

    pub fn only_extends(&self) -> bool {
        let is_extend = |effect: &Effect| matches!(effect, Effect::Extend(_) | Effect::Progress(_));
        !self.effects.is_empty() && self.effects.iter().all(is_extend)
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
    /// The record has this revision. 0 means that it does not exist.
    Record {
        key: Key,
        revision: u64,
    },
    Lease(HeldLease),
}

/// The outcome that a transaction would have now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteForecast {
    Done,
    /// One of these records must change first.
    Waits(Vec<Key>),
    /// It will be rejected or is a retry, so waiting is pointless.
    Rejected,
}

/// The key of a transaction's stored outcome. Names contain no NUL byte, so the concatenation is unambiguous.
pub fn write_id(write: &Write) -> [u8; 16] {
    let (namespace, request_id) = (write.namespace.as_str(), write.request_id.as_str());
    payload_hash(&[namespace.as_bytes(), b"\0", request_id.as_bytes()].concat())
}
