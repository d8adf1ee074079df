//! The rows of all tables alike. The hash, snapshots, backups and restores carry rows without knowing their kinds. A
//! new kind of row takes a variant here, a map in `Tables` and a check in `Loader`.

use std::borrow::Cow;
use std::io;

use serde::{Deserialize, Serialize};

use crate::model::{
    AccessRow, DetailsRow, ErrorsRow, LinksRow, Name, NamespaceId, ParentRow, PayloadFacts,
    QueueRow, RecordRow, ScheduleRow, SettingsRow, TaskRow, TurnRow, UniqueKeyRow, WriteRow,
    payload_hash,
};

/// The reason why the rows of a snapshot do not fit together.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSnapshot(pub String);

/// A row of any table, with its key in it. Persisted as postcard: the number of the table, then the row. Variants
/// are only ever appended. Rows are loaded in the order of the variants, and in a table in the order of their keys.
#[derive(Debug, Serialize, Deserialize)]
pub enum Row<'a> {
    Namespace(NamespaceId, Name),
    Queue(Cow<'a, QueueRow>),
    Task(Cow<'a, TaskRow>),
    /// From feature level 2 on.
    Key(Cow<'a, UniqueKeyRow>),
    /// A record, or the mark of one that was removed.
    Record(Cow<'a, RecordRow>),
    /// A namespace, and the revision up to which its tombstones are gone.
    Forgotten(NamespaceId, u64),
    /// A write of the last minutes with its answer.
    Write(Cow<'a, WriteRow>),
    // From feature level 3 on:
    Rules(Cow<'a, SettingsRow>),
    Tie(Cow<'a, LinksRow>),
    Turn(Cow<'a, TurnRow>),
    Parent(Cow<'a, ParentRow>),
    Schedule(Cow<'a, ScheduleRow>),
    /// From feature level 4 on.
    Errors(Cow<'a, ErrorsRow>),
    /// From feature level 5 on.
    Details(Cow<'a, DetailsRow>),
    Access(Cow<'a, AccessRow>),
}

impl Row<'_> {
    /// The payload that the store holds beside this row. Only tasks have one, until they are finished.
    pub fn payload(&self) -> Option<PayloadFacts> {
        match self {
            Row::Task(row) => row.payload(),
            _ => None,
        }
    }
}

/// How many rows there are of the tables that every snapshot names in its header. All others are only hashed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCounts {
    pub namespaces: u64,
    pub queues: u64,
    pub tasks: u64,
}

impl RowCounts {
    pub fn add(&mut self, row: &Row<'_>) {
        match row {
            Row::Namespace(..) => self.namespaces += 1,
            Row::Queue(_) => self.queues += 1,
            Row::Task(_) => self.tasks += 1,
            _ => {}
        }
    }
}

impl From<InvalidSnapshot> for io::Error {
    fn from(unfit: InvalidSnapshot) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, unfit.0)
    }
}

impl PayloadFacts {
    /// Refuses a payload that is not the one with which the task was created.
    pub fn check(&self, payload: &[u8]) -> Result<(), InvalidSnapshot> {
        if payload.len() == self.bytes && payload_hash(payload) == self.hash {
            return Ok(());
        }
        Err(InvalidSnapshot(format!(
            "the payload of task {} does not match its length or hash",
            self.seq
        )))
    }
}
