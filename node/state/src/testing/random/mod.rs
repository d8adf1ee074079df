//! Random log entries, for the model tests, the comparison with reloaded states, recorded logs, the search for costly
//! entries and the fuzzer.
//!
//! Nothing can be left out by accident. Messages are built without defaults, and enums with `any_variant!`, so a new
//! setting, field, command or action does not compile until it is generated here.
//!
//! A run uses only some [`Topics`]. With all of them at once, pauses, limits and deletes would keep most tasks from
//! getting far.

mod actions;
mod amplify;
mod choices;
mod commands;
mod cost;
mod creates;
mod leases;
mod load;
mod names;
mod run;
mod schedules;
mod settings;
mod store;
mod topics;
mod transactions;

pub use self::choices::Choices;
pub use self::commands::{Generator, QUEUES};
pub use self::cost::{CostCheck, MeasureHeap, MeteredStore, SIZES};
pub use self::load::Load;
pub use self::run::Run;
pub use self::topics::{Topic, Topics};
