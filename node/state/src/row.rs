//! The rows of all tables alike. The hash, snapshots, backups and restores carry rows without knowing their kinds. A
//! new kind of row takes a variant here, a map in `Tables` and a check in `Loader`.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::access::row::AccessRow;
use super::hash;
use super::id::Name;
use super::load::Unfit;
use super::numbers::{NamespaceId, QueueId, Seq};
use super::record::remembered::WriteRow;
use super::record::row::RecordRow;
use super::schedule::row::ScheduleRow;
use super::table::Keyed;
use super::task::details::DetailsRow;
use super::task::errors::ErrorsRow;
use super::task::groups::TurnRow;
use super::task::queue::QueueRow;
use super::task::row::TaskRow;
use super::task::rules::RulesRow;
use super::task::tie::{ParentRow, TieRow};
use super::task::unique::KeyRow;

/// A row of any table, with its key in it. Persisted as postcard: the number of the table, then the row. Variants
/// are only ever appended. Rows are loaded in the order of the variants, and in a table in the order of their keys.
#[derive(Debug, Serialize, Deserialize)]
pub enum Row<'a> {
    Namespace(NamespaceId, Name),
    Queue(Cow<'a, QueueRow>),
    Task(Cow<'a, TaskRow>),
    /// From feature level 2 on.
    Key(Cow<'a, KeyRow>),
    /// A record, or the mark of one that was removed.
    Record(Cow<'a, RecordRow>),
    /// A namespace, and the revision up to which its marks are gone.
    Forgotten(NamespaceId, u64),
    /// A write of the last minutes with its answer.
    Write(Cow<'a, WriteRow>),
    // From feature level 3 on:
    Rules(Cow<'a, RulesRow>),
    Tie(Cow<'a, TieRow>),
    Turn(Cow<'a, TurnRow>),
    Parent(Cow<'a, ParentRow>),
    Schedule(Cow<'a, ScheduleRow>),
    /// From feature level 4 on.
    Errors(Cow<'a, ErrorsRow>),
    /// From feature level 5 on.
    Details(Cow<'a, DetailsRow>),
    Access(Cow<'a, AccessRow>),
}

macro_rules! keyed {
    ($($table:ident: $row:ty, $key:ty = |$of:ident| $value:expr $(, $bytes:expr)?;)*) => {$(
        impl Keyed for $row {
            type Key = $key;
            const TABLE: &'static str = stringify!($table);

            fn key(&self) -> $key {
                let $of = self;
                $value
            }

            fn row(&self) -> Row<'_> {
                Row::$table(Cow::Borrowed(self))
            }

            $(fn bytes(&self) -> u64 {
                let $of = self;
                $bytes
            })?
        }
    )*};
}

// A row of each table, its key, and its bytes if the store has a limit for them.
keyed! {
    Key: KeyRow, Seq = |row| row.seq;
    Tie: TieRow, Seq = |row| row.seq;
    Turn: TurnRow, (QueueId, Arc<str>) = |row| (row.queue, row.group.clone());
    Parent: ParentRow, Seq = |row| row.seq;
    Schedule: ScheduleRow, (NamespaceId, Name) = |row| (row.namespace, row.name.clone()), row.bytes();
    Errors: ErrorsRow, Seq = |row| row.seq, row.bytes();
    Details: DetailsRow, Seq = |row| row.seq, row.bytes();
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

/// The facts of a task's payload. The bytes themselves are not part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PayloadFacts {
    /// The number of the task, under which the payload is kept.
    pub seq: u64,
    pub bytes: usize,
    pub hash: [u8; 16],
}

impl PayloadFacts {
    /// Refuses a payload that is not the one with which the task was created.
    pub fn check(&self, payload: &[u8]) -> Result<(), Unfit> {
        if payload.len() == self.bytes && hash::of_payload(payload) == self.hash {
            return Ok(());
        }
        Err(Unfit(format!(
            "the payload of task {} does not match its length or hash",
            self.seq
        )))
    }
}

/// How many rows there are of the tables that every snapshot names in its header. All others are only hashed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub namespaces: u64,
    pub queues: u64,
    pub tasks: u64,
}

impl Counts {
    pub fn add(&mut self, row: &Row<'_>) {
        match row {
            Row::Namespace(..) => self.namespaces += 1,
            Row::Queue(_) => self.queues += 1,
            Row::Task(_) => self.tasks += 1,
            _ => {}
        }
    }
}
