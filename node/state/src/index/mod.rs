//! Store-wide indexes. They are rebuilt from the rows on load, and are neither hashed nor persisted.

mod accounts;
mod id_allocator;
mod kept_payloads;
mod legacy_workflows;
pub(crate) mod recent_writes;
mod records;
mod relation;
mod schedules;
mod task_entries;
mod task_ids;
mod tasks;
mod workflows;

pub(crate) use self::accounts::*;
pub(crate) use self::id_allocator::*;
pub(crate) use self::kept_payloads::KeptPayloads;
pub(crate) use self::legacy_workflows::*;
pub(crate) use self::records::*;
pub(crate) use self::schedules::*;
pub use self::task_ids::*;
pub(crate) use self::tasks::*;
pub(crate) use self::workflows::*;
