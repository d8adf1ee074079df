//! API fields as users write them: `retention_ms: 172800000` in the HTTP API is `retention: 2d` here.
//!
//! ```text
//!                         ┌▶ CLI flags and output
//! protocol ─▶ Setting ────┼▶ file: the YAML of `taskstore apply`
//!                         └▶ the schema of TaskStoreNamespace
//! ```
//!
//! Everything derives from the `.proto` files, so a new field needs no code here.

pub mod daylight_saving;
pub mod duration;
pub mod entry_name;
pub mod file;
pub mod names;
pub mod protocol;
pub mod rejection;
mod setting;
pub mod size;
pub mod yaml;

pub use self::setting::{
    CRON_MACROS, InvalidValue, PAUSED, Setting, Values, changes, in_resource_terms, period_of,
    queue_settings, schedule_settings, settings, update,
};
