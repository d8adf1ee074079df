//! The error history of a task. Only tasks that have failed have such a row.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{AttemptStart, Seq, WallTime};
use limits::ERROR_OVERHEAD_BYTES;

const START_BYTES: u64 = 32;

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
    /// Stored beside the row, in `Row::StartedErrors`.
    #[serde(skip)]
    pub start: Option<Arc<AttemptStart>>,
}

impl ErrorsRow {
    /// The row's approximate memory use.
    pub fn bytes(&self) -> u64 {
        let errors = self.errors.iter();
        let bytes = errors.map(|error| {
            error.text.len() as u64
                + ERROR_OVERHEAD_BYTES
                + error.start.as_ref().map_or(0, |_| START_BYTES)
        });
        bytes.sum()
    }
}
