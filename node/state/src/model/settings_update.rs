//! Changes single settings of a queue or group, and checks that the settings agree with each other.

use prost::Message;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1::{GroupSettings, QueueSettings};

use super::{Encoded, Rejection, carried};

/// Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(bound = "S: Settings")]
pub struct SettingsUpdate<S> {
    /// The numbers of the fields that return to their defaults.
    pub reset: Vec<u32>,
    /// Applied after the reset. A field that is 0 or false here stays as it is.
    pub set: Encoded<S>,
}

impl<S: Settings> SettingsUpdate<S> {
    pub fn apply(&self, current: &S) -> Result<S, Rejection> {
        let current = current.encode_to_vec();
        let kept = carried::fields(&current).filter(|(number, _)| !self.reset.contains(number));
        let mut merged = Vec::from_iter(kept.flat_map(|(_, field)| field).copied());
        // Protobuf keeps the last value of a field.
        merged.extend(self.set.0.encode_to_vec());
        let merged = S::decode(&merged[..]).expect("whole fields of this message");
        merged.check().map_err(Rejection::SettingsConflict)?;
        Ok(merged)
    }
}

pub trait Settings: Message + Default {
    fn check(&self) -> Result<(), SettingsConflict>;
}

/// Persisted as postcard: only append variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum SettingsConflict {
    #[display("is required with rate_period_ms")]
    NoRateLimit,
    #[display("is required with group_rate_period_ms")]
    NoGroupRateLimit,
    #[display("must not exceed backoff_max_ms ({max_ms} ms)")]
    BackoffAboveMax { max_ms: u64 },
}

impl SettingsConflict {
    /// The field whose name the `Display` text follows.
    pub fn field(self) -> &'static str {
        match self {
            SettingsConflict::NoRateLimit => "rate_limit",
            SettingsConflict::NoGroupRateLimit => "group_rate_limit",
            SettingsConflict::BackoffAboveMax { .. } => "backoff_initial_ms",
        }
    }
}

impl Settings for QueueSettings {
    fn check(&self) -> Result<(), SettingsConflict> {
        let max_ms = self.backoff_max_ms;
        if self.rate_period_ms != 0 && self.rate_limit == 0 {
            Err(SettingsConflict::NoRateLimit)
        } else if self.group_rate_period_ms != 0 && self.group_rate_limit == 0 {
            Err(SettingsConflict::NoGroupRateLimit)
        } else if max_ms != 0 && self.backoff_initial_ms > max_ms {
            Err(SettingsConflict::BackoffAboveMax { max_ms })
        } else {
            Ok(())
        }
    }
}

impl Settings for GroupSettings {
    fn check(&self) -> Result<(), SettingsConflict> {
        match self.rate_period_ms != 0 && self.rate_limit == 0 {
            true => Err(SettingsConflict::NoRateLimit),
            false => Ok(()),
        }
    }
}
