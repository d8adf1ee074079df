//! Points in time, as specs and statuses hold them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Timestamps that the operator can parse. The API server accepts longer fractions and more offsets, and one object
/// that fails to parse would break listing for its whole kind.
pub(crate) const TIME_PATTERN: &str =
    r"^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$";

/// Target of a point-in-time restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreUpto {
    /// Index of the last log entry to apply. Optional. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub index: Option<i64>,

    /// Applies entries accepted up to this time, by the leader's clock. Optional. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("pattern" = TIME_PATTERN))]
    pub time: Option<Time>,
}

impl RestoreUpto {
    /// Whether the whole log is applied.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Truncates the time to whole seconds, as Kubernetes stores it in status.
    pub fn recorded(&self) -> Self {
        let time = self.time.as_ref();
        Self {
            index: self.index,
            time: time.map(|time| whole_seconds(time.0.as_millisecond())),
        }
    }
}

/// Truncates to whole seconds, as Kubernetes does, so that the value equals what is read back.
pub fn whole_seconds(unix_ms: i64) -> Time {
    let at = jiff::Timestamp::from_second(unix_ms.div_euclid(1_000));
    Time(at.unwrap_or(jiff::Timestamp::MAX))
}
