//! A task as it is returned to a client.

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::carried::Carried;

/// A task for a caller. Members send it to each other from feature level 5 on.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TaskView {
    /// The key under which the service finds the payload.
    pub seq: u64,
    #[serde(with = "crate::model::encoded")]
    pub task: v1::Task,
    /// The fields that follow those of `task` in the encoded answer.
    pub carried: Carried,
}
