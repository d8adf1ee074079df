//! The rows that relate tasks to each other: groups, dependencies and unique keys. Tasks without them use no memory
//! here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::numbers::{QueueId, Seq};

/// A group's position in the fair queuing rotation: the revision at which it joined or was last served, and that task's
/// position in its claim. The lowest goes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Turn {
    pub revision: u64,
    pub position: u32,
}

impl Turn {
    pub const LAST: Turn = Turn {
        revision: u64::MAX,
        position: u32::MAX,
    };
}

/// A group has this row while it has unfinished tasks. Persisted as postcard.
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
    /// The task that depends on this one, and whether it has counted this one as finished.
    pub parent: Option<Seq>,
    pub has_counted: bool,
}

/// A task that has or had children. Persisted as postcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentRow {
    pub seq: Seq,
    /// The number of unfinished children.
    pub children: u32,
    pub failed: u32,
}

/// A separate row, so that tasks without a unique key use no memory for it. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKeyRow {
    pub seq: Seq,
    pub key: Arc<str>,
}
