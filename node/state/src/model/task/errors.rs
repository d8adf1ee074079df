//! The error history of a task. Only tasks that have failed have such a row.

use serde::{Deserialize, Serialize};

use crate::model::{Seq, WallTime};
use limits::ERROR_OVERHEAD_BYTES;

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorsRow {
    pub seq: Seq,
    /// Oldest first.
    pub errors: Box<[AttemptError]>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptError {
    pub failed_ms: WallTime,
    /// Empty while the task's own row holds this text.
    pub text: Box<str>,
}

impl ErrorsRow {
    /// The row's approximate memory use.
    pub fn bytes(&self) -> u64 {
        let errors = self.errors.iter();
        let bytes = errors.map(|error| error.text.len() as u64 + ERROR_OVERHEAD_BYTES);
        bytes.sum()
    }
}
