//! The progress of a member that lags.

use std::fmt;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const PROBLEM_CHARS_MAX: usize = 256;

/// Progress of a lagging member, as reported by the leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CatchUp {
    /// Whether the member is gaining on the leader.
    pub state: CatchUpState,
    /// Number of snapshots that the member has needed since it fell behind.
    pub round: u32,
    /// Size of the snapshot that is being sent, without the payloads that the member already has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Quantity>,
    /// How much of that snapshot has arrived, in steps of ten percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
    /// Why snapshots keep failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PROBLEM_CHARS_MAX))]
    pub problem: Option<String>,
}

// `Quantity` is a string.
impl Eq for CatchUp {}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CatchUpState {
    Progressing,
    /// The leader throttles writes that add data, so that the member can catch up.
    Throttling,
    /// The member receives data, but cannot keep up with the writes.
    TooSlow,
    /// The member has stored nothing for 30 seconds, or its snapshots keep failing.
    Blocked,
}

impl CatchUp {
    pub fn is_gaining(&self) -> bool {
        matches!(
            self.state,
            CatchUpState::Progressing | CatchUpState::Throttling
        )
    }
}

/// Completes a sentence that starts with the member's name.
impl fmt::Display for CatchUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.state {
            CatchUpState::Progressing => "is catching up",
            CatchUpState::Throttling => "is catching up while creates are throttled",
            CatchUpState::TooSlow => "is too slow to catch up under this load",
            CatchUpState::Blocked => "is not catching up",
        })?;
        if let Some((percent, size)) = self.percent.zip(self.size.as_ref()) {
            write!(f, " (snapshot {}, {percent}% of {})", self.round, size.0)?;
        }
        self.problem
            .iter()
            .try_for_each(|problem| write!(f, ": {problem}"))
    }
}
