//! Adds to a record whose value is a decimal integer.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::commands::{EffectError, EffectRule, EffectTarget, PlannedEffect, WriteContext};
use crate::format::read_all;
use crate::model::{Feature, Key, RecordRow, Rejection};
use crate::validate::{Fields, Invalid};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Add {
    /// A missing record counts as 0.
    pub key: Key,
    pub by: i64,
    pub max: Option<i64>,
    /// Counted from the first add. 0 means no TTL.
    pub ttl_ms: u64,
}

impl Add {
    pub fn read(at: Fields, add: v1::Add) -> Result<Add, Invalid> {
        Ok(Add {
            key: at.key("key", &add.key)?,
            by: add.by,
            max: add.max,
            ttl_ms: add.ttl_ms,
        })
    }
}

impl EffectRule for Add {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::Record(&self.key)
    }

    fn adds_data(&self) -> bool {
        true
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let key = &self.key;
        let found = context.writable(key)?;
        let not_a_number = || Rejection::NotANumber { key: key.clone() };
        let level = context.state.feature_level();
        let is_lock = |row: &RecordRow| {
            row.is_lease_only()
                || level.has(Feature::AddToEmptyLocks)
                    && row.ends_with_lease()
                    && row.value().is_empty()
        };
        let value = match found {
            Some(row) if row.digest().is_some() && level.has(Feature::ValueDigests) => {
                return Err(not_a_number().into());
            }
            Some(row) if !is_lock(row) => number(row.value()).ok_or_else(not_a_number)?,
            _ => 0,
        };
        let sum = i128::from(value) + i128::from(self.by);
        // A value above a lowered `max` can still be decremented.
        if self.by > 0 && self.max.is_some_and(|max| sum > i128::from(max)) {
            return Err(EffectError::Blocked(key.clone()));
        }
        let sum = i64::try_from(sum).map_err(|_| not_a_number())?;
        let row = RecordRow {
            end_ms: found.map_or_else(|| context.end_after(self.ttl_ms), |row| row.end_ms),
            lease: found.and_then(|row| context.lease_after_put(row)),
            ..context.new_row(key, sum.to_string().as_bytes())
        };
        let sum = Some(sum);
        Ok(PlannedEffect::Record { row, sum })
    }
}

/// Ignores surrounding whitespace, which text tools often add.
fn number(value: &[u8]) -> Option<i64> {
    std::str::from_utf8(read_all(value))
        .ok()?
        .trim()
        .parse()
        .ok()
}
