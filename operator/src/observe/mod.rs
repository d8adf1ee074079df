//! Reads Kubernetes: watches fill caches, and each reconcile builds one cluster's `Observed` from them.
//!
//! ```text
//!  watches ──▶ cache.rs ──▶ snapshot.rs ──▶ world::Observed
//!                             └ objects, app, app_pods, backups, restore_test, in_place, secrets: one kind each
//! ```

mod app;
pub mod app_pods;
pub mod backups;
mod cache;
mod expansion;
mod in_place;
mod kinds;
mod nodes;
pub mod objects;
mod resize;
mod restore_test;
mod secrets;
mod snapshot;

pub use cache::Cache;
pub use kinds::{ClusterObject, Packed};
pub use nodes::Nodes;
pub use snapshot::{Caches, observe};
