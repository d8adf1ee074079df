//! The error history of a task.

use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::{AttemptStart, WallTime};
use limits::ERROR_OVERHEAD_BYTES;

const START_BYTES: u64 = 32;

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptError {
    pub failed_ms: WallTime,
    /// Empty while the task's own row holds this text.
    pub text: Box<str>,
    /// Stored beside the row, in `Row::StartedErrors`.
    #[serde(skip)]
    pub start: Option<Arc<AttemptStart>>,
}

/// A thin pointer, because most tasks never fail.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LastError(Box<Box<str>>);

impl<T: Into<Box<str>>> From<T> for LastError {
    fn from(text: T) -> LastError {
        LastError(Box::new(text.into()))
    }
}

impl Deref for LastError {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// The approximate memory use of an error history.
pub(crate) fn errors_bytes(errors: &[AttemptError]) -> u64 {
    let bytes = errors.iter().map(|error| {
        error.text.len() as u64
            + ERROR_OVERHEAD_BYTES
            + error.start.as_ref().map_or(0, |_| START_BYTES)
    });
    bytes.sum()
}
