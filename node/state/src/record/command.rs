//! The commands about records, and the answers of apply and of reads. Persisted or sent as postcard: variants
//! and fields are only ever appended.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use super::effects::Effect;
use crate::State;
use crate::command::{NewTask, Rejection};
use crate::id::{Key, Name, TaskId, Token};

/// The feature level at which records and writes start.
pub const LEVEL: u32 = 2;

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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The record has this revision; 0: there is none.
    Record {
        key: Key,
        revision: u64,
    },
    Lease(Held),
}

/// A lease that the caller holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Held {
    Task { id: TaskId, token: Token },
    Record { key: Key, token: Token },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// False if a condition was not met, a record was leased by another, or an add went beyond its `max`.
    pub done: bool,
    /// The revision of the write, which is the token of each lease it acquired; if it was not done, that of `found`.
    pub revision: u64,
    /// The new value of each add, in order.
    pub added: Vec<i64>,
    /// The records that stood in the way. A key without a record is not in here.
    pub found: Vec<Record>,
}

/// A record as callers see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub key: Key,
    pub value: Bytes,
    pub revision: u64,
    /// Wall time at which the record ends; 0: never.
    pub expires_ms: u64,
    /// The holder, the token and the time left are empty or 0 while the record is free.
    pub holder: String,
    pub lease_token: u64,
    /// Milliseconds left of the lease.
    pub lease_ms: u64,
}

/// Nothing was done. `at` is the condition or effect at fault; none where it is the write as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    pub at: Option<Part>,
    pub why: Rejection,
}

/// A condition or effect by its place in the write, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    Condition(u32),
    Effect(u32),
}

/// The outcome that a write would have now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Done,
    /// A record of these has to change first.
    Waits(Vec<Key>),
    /// An error or the answer of an earlier copy, which apply alone gives.
    Refused,
}

/// The changes since a revision: each changed key once, with its newest value, by revision and key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    pub changes: Vec<Change>,
    /// Where the next request goes on: everything up to this revision is here, and of the revision itself
    /// everything up to `last_key`, if that is there.
    pub revision: u64,
    pub last_key: Option<Key>,
    pub more: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// A removed record has only its key and revision.
    pub record: Record,
    pub removed: bool,
}

/// Marks of removed records are gone after this revision: the caller has to list again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compacted;

impl Write {
    /// The feature level at which all effects of the write have started.
    pub fn level(&self) -> u32 {
        let levels = self.effects.iter().map(Effect::level);
        levels.max().unwrap_or(LEVEL)
    }

    /// The tasks that the write may create.
    pub fn new_tasks(&self) -> impl Iterator<Item = &NewTask> {
        let created = self.effects.iter().filter_map(Effect::creates);
        created.map(|(_, task)| task)
    }

    pub fn brings_data(&self) -> bool {
        self.effects
            .iter()
            .any(|effect| effect.rule().brings_data())
    }

    pub fn may_grow(&self, state: &State) -> bool {
        let mut effects = self.effects.iter();
        effects.any(|effect| effect.rule().may_grow(state, &self.namespace))
    }
}
