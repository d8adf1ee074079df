//! Reads: get, list, watch and statistics. Nothing here changes the state.

mod authorization;
mod capacity;
mod causes;
mod error_text;
mod failures;
mod fingerprint;
mod groups;
mod mask;
mod ownership;
mod queues;
mod records;
mod schedules;
mod search;
mod selection;
mod task_view;
mod tasks;
mod workflow_list;
mod workflow_status;
mod workflows;

pub use self::capacity::Survey;
pub use self::failures::*;
pub use self::fingerprint::*;
pub use self::groups::*;
pub use self::queues::*;
pub use self::records::*;
pub use self::search::*;
pub use self::selection::*;
pub use self::tasks::*;
pub use self::workflow_list::*;
pub use self::workflow_status::WorkflowSummary;
pub use self::workflows::*;
