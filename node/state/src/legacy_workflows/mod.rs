//! The rules for dependencies and workflows that were created up to feature level 10. Old logs replay under them, and
//! such a workflow keeps them until it ends. They are frozen with their faults: a change would make members diverge.
//!
//! All of this applies only to tasks with a `LegacyLink`. The rest of the crate calls the `pub(crate)` methods.

mod actions;
mod cascade;
mod housekeeping;
mod links;
mod membership;
mod results;
mod status;
mod steps;
