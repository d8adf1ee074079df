//! The rows that relate tasks to each other: groups, dependencies and unique keys. Tasks without them take no memory here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::numbers::{QueueId, Seq};

/// When a group came into the line, or gave a task for the last time: the revision, and the task's place in its claim.
/// The lowest is at the front.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Turn {
    pub revision: u64,
    pub place: u32,
}

impl Turn {
    /// Behind every other turn.
    pub const LAST: Turn = Turn {
        revision: u64::MAX,
        place: u32::MAX,
    };
}

/// The turn of a group, for as long as it has an unfinished task. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub turn: Turn,
}

/// Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinksRow {
    pub seq: Seq,
    pub group: Option<Arc<str>>,
    /// The number of the task that waits for this one, and whether this one has ended for it.
    pub parent: Option<Seq>,
    pub has_counted: bool,
}

/// A task that waits for others, or has done so. Persisted as postcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentRow {
    pub seq: Seq,
    /// Children that have not ended yet.
    pub children: u32,
    pub failed: u32,
}

/// The key of a task that has one: a row of its own, so that the others take no memory for it. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKeyRow {
    pub seq: Seq,
    pub key: Arc<str>,
}
