//! A task as it is returned to a client.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::carried::Carried;

/// Members also exchange this form from feature level 5 on.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TaskView {
    /// The key under which the service looks up the payload.
    pub seq: u64,
    #[serde(with = "crate::model::encoded")]
    pub task: v1::Task,
    /// Appended to `task` in the encoded response.
    pub carried: Carried,
}
