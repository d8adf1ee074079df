//! The row of a queue.

use serde::{Deserialize, Serialize};

use super::{Name, NamespaceId, QueueId};

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRow {
    pub id: QueueId,
    pub namespace: NamespaceId,
    pub name: Name,
    pub totals: Totals,
}

/// Counters since the queue was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub created: u64,
    pub completed: u64,
    pub failed: u64,
    pub abandoned: u64,
    pub discarded: u64,
}
