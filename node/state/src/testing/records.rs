//! Shorthands for records and transactions in tests.

use bytes::Bytes;

use super::{World, name};
use crate::State;
use crate::commands::{
    Acquire, Add, Command, Condition, Delete, Effect, HeldLease, Outcome, Put, Write, WriteResult,
};
use crate::model::{Key, KeyRange, Name, Token, WriteRejection};
use crate::query::{Compacted, Record, RecordChanges};

pub type TransactionResult = Result<WriteResult, WriteRejection>;

pub fn key(text: &str) -> Key {
    Key::parse(text).expect("tests use valid keys")
}

pub fn put(text: &str, value: &str) -> Effect {
    put_for(text, value, 0)
}

pub fn put_for(text: &str, value: &str, ttl_ms: u64) -> Effect {
    Effect::Put(Put {
        key: key(text),
        value: Bytes::from(value.to_owned()),
        ttl_ms,
    })
}

pub fn delete(text: &str) -> Effect {
    Effect::Delete(Delete { key: key(text) })
}

pub fn add(text: &str, by: i64) -> Effect {
    Effect::Add(Add {
        key: key(text),
        by,
        max: None,
        ttl_ms: 0,
    })
}

pub fn acquire(text: &str, holder: &str, ephemeral: bool) -> Effect {
    Effect::Acquire(Acquire {
        key: key(text),
        holder: holder.into(),
        lease_ms: 10_000,
        ephemeral,
    })
}

pub fn is_at(text: &str, revision: u64) -> Condition {
    Condition::Record {
        key: key(text),
        revision,
    }
}

pub fn held(text: &str, token: u64) -> HeldLease {
    HeldLease::Record {
        key: key(text),
        token: Token(token),
    }
}

pub fn write(request_id: &str, conditions: Vec<Condition>, effects: Vec<Effect>) -> Write {
    let body = format!("{conditions:?} {effects:?}");
    Write {
        namespace: name("ns"),
        request_id: request_id.into(),
        body_hash: crate::model::payload_hash(body.as_bytes()),
        conditions,
        effects,
        waits: false,
    }
}

impl World {
    pub fn send(&mut self, write: &Write) -> TransactionResult {
        match self.one(Command::Write(write.clone())) {
            Outcome::Written(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Sends a transaction with a fresh request id.
    pub fn write(&mut self, conditions: Vec<Condition>, effects: Vec<Effect>) -> TransactionResult {
        let request_id = format!("w{}", self.index);
        self.send(&write(&request_id, conditions, effects))
    }

    /// Asserts that the transaction is applied, and returns its revision.
    pub fn done(&mut self, effects: Vec<Effect>) -> u64 {
        let written = self.write(Vec::new(), effects).expect("accepted");
        assert!(written.done, "{written:?}");
        written.revision
    }

    pub fn record(&self, text: &str) -> Option<Record> {
        self.state.record(&name("ns"), &key(text))
    }

    pub fn value(&self, text: &str) -> Option<String> {
        let record = self.record(text)?;
        Some(String::from_utf8(record.value.to_vec()).expect("tests write texts"))
    }
}

impl State {
    /// The changes to keys with a prefix.
    pub fn changes(
        &self,
        namespace: &Name,
        prefix: &str,
        after_revision: u64,
        after_key: Option<&str>,
        changes_max: usize,
        bytes_max: usize,
    ) -> Result<RecordChanges, Compacted> {
        let wanted = [KeyRange::prefix(prefix)];
        let cursor = (after_revision, after_key);
        self.changes_of(namespace, &wanted, cursor, changes_max, bytes_max)
    }
}
