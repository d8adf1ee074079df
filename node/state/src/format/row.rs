//! A row of any table, so that hashing, snapshots and backups can handle all rows alike. A new kind of row needs a
//! variant here, a map in `Tables` and a check in `Loader`. One that belongs to a task needs only `extras.rs`.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{
    AccessRow, AttemptError, AttemptStart, CapacityRow, ChildCounts, DetailsRow, GroupRow,
    GroupWindowRow, LegacyStep, Name, NamespaceId, Ownership, PayloadFacts, QueueRow, Quotas,
    RecordRow, ScheduleRow, SealRow, Seq, SettingsRow, Step, TakeoverRow, TaskRow, TurnRow,
    WriteRow, payload_hash,
};

/// Persisted as postcard: only append variants. Rows are loaded in variant order, and by key within a table.
#[derive(Debug, Serialize, Deserialize)]
pub enum Row<'a> {
    Namespace(NamespaceId, Name),
    Queue(Cow<'a, QueueRow>),
    Task(Cow<'a, TaskRow>),
    /// From feature level 2 on.
    Key(Seq, Cow<'a, str>),
    /// A record or a tombstone.
    Record(Cow<'a, RecordRow>),
    /// A namespace, and the revision up to which its tombstones were dropped.
    Compacted(NamespaceId, u64),
    /// A recent transaction and its outcome.
    Write(Cow<'a, WriteRow>),
    // From feature level 3 on:
    Settings(Cow<'a, SettingsRow>),
    /// A task's group, and the parent of its `LegacyLink`.
    Links {
        seq: Seq,
        group: Option<Arc<str>>,
        parent: Option<Seq>,
        has_counted: bool,
    },
    Turn(Cow<'a, TurnRow>),
    LegacyChildren(Seq, ChildCounts),
    Schedule(Cow<'a, ScheduleRow>),
    /// From feature level 4 on.
    Errors(Seq, Cow<'a, [AttemptError]>),
    /// From feature level 5 on.
    Details(Seq, Cow<'a, DetailsRow>),
    Access(Cow<'a, AccessRow>),
    // From feature level 6 on:
    Takeover(Cow<'a, TakeoverRow>),
    AwaitsAccess,
    Ownership(Cow<'a, Ownership>),
    // From feature level 7 on:
    Seal(SealRow),
    /// Loaded in one sequence with `Write`.
    NamespaceWrite(NamespaceId, Cow<'a, WriteRow>),
    Capacity(CapacityRow),
    Quotas(Cow<'a, Quotas>),
    // From feature level 8 on:
    GroupWindow(Cow<'a, GroupWindowRow>),
    /// Has the start of each attempt. Loaded in one sequence with `Errors`.
    StartedErrors(Seq, Cow<'a, [AttemptError]>, Vec<Option<Arc<AttemptStart>>>),
    // From feature level 9 on:
    LegacyStep(Seq, LegacyStep),
    /// Loaded before `GroupWindow`.
    Group(Cow<'a, GroupRow>),
    /// From feature level 10 on.
    LegacyWorkflow(Seq, Seq),
    /// From feature level 11 on.
    Step(Seq, Step),
}

impl WriteRow {
    pub(crate) fn row(&self) -> Row<'_> {
        match self.namespace {
            Some(namespace) => Row::NamespaceWrite(namespace, Cow::Borrowed(self)),
            None => Row::Write(Cow::Borrowed(self)),
        }
    }
}

impl Row<'_> {
    /// The payload stored alongside this row. Only tasks have one.
    pub fn payload(&self) -> Option<PayloadFacts> {
        match self {
            Row::Task(row) => row.payload(),
            _ => None,
        }
    }
}

/// The row counts in a snapshot's header. Other tables are covered only by the hash.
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

/// A snapshot's rows are inconsistent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSnapshot(pub String);

impl From<InvalidSnapshot> for io::Error {
    fn from(invalid: InvalidSnapshot) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, invalid.0)
    }
}

impl PayloadFacts {
    /// Checks a payload against the length and hash recorded when its task was created.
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
