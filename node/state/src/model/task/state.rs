//! The states of a task that users see.

use std::fmt;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

/// The state of a task.
///
/// ```text
/// create ─▶ pending ─▶ scheduled ─▶ available ─claim─▶ running ─complete─▶ completed
///           children   delay          ▲   ▲              │ │
///                                     │   └───release────┘ ├─fail, lease expired─▶ retryable ─due─┐
///                                     │                    └─out of attempts─▶ discarded ─retry─┐ │
///                                     └─────────────────────────────────────────────────────────┴─┘
/// ```
///
/// `Discarded` is the dead-letter state. Any task that has not completed can be cancelled, and then retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TaskState {
    Scheduled,
    Available,
    Running,
    Retryable,
    Completed,
    Discarded,
    /// From feature level 2 on.
    Cancelled,
    /// Waiting for its children. From feature level 3 on.
    Pending,
}

impl TaskState {
    pub const COUNT: usize = TaskState::Pending as usize + 1;
    pub const ALL: [TaskState; TaskState::COUNT] = [
        TaskState::Scheduled,
        TaskState::Available,
        TaskState::Running,
        TaskState::Retryable,
        TaskState::Completed,
        TaskState::Discarded,
        TaskState::Cancelled,
        TaskState::Pending,
    ];
    pub const FAILED: [TaskState; 2] = [TaskState::Retryable, TaskState::Discarded];
    pub const FINISHED: [TaskState; 3] = [
        TaskState::Completed,
        TaskState::Discarded,
        TaskState::Cancelled,
    ];
}

/// The name in the protocol, such as `RUNNING`.
impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = v1::TaskState::from(*self).as_str_name();
        f.write_str(name.trim_start_matches("TASK_STATE_"))
    }
}

impl From<TaskState> for v1::TaskState {
    fn from(state: TaskState) -> v1::TaskState {
        match state {
            TaskState::Scheduled => v1::TaskState::Scheduled,
            TaskState::Available => v1::TaskState::Available,
            TaskState::Running => v1::TaskState::Running,
            TaskState::Retryable => v1::TaskState::Retryable,
            TaskState::Completed => v1::TaskState::Completed,
            TaskState::Discarded => v1::TaskState::Discarded,
            TaskState::Cancelled => v1::TaskState::Cancelled,
            TaskState::Pending => v1::TaskState::Pending,
        }
    }
}
