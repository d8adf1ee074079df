//! The Kubernetes API types: TaskStoreCluster, TaskStoreNamespace, TaskStoreBackup and TaskStoreRestore.
//!
//! ```text
//! cluster, backup, restore, status ─┐             ┌─▶ CRDs in charts/taskstore-crds
//!                                   ├─▶ schema ───┤
//!                  validate (CEL) ──┘             └─▶ reference ─▶ docs/crds.md
//! ```
//!
//! The `crdgen` binary writes both outputs. Doc comments on spec and status fields are the text of `kubectl explain`.
//!
//! The operator reads specs through these types, checks them again with [`validate()`], names objects with [`names`],
//! and reports through [`status`] and [`conditions`]. It records the steps of multi-step operations as a [`job`].
//!
//! This crate is pure: no async code, clock, randomness or Kubernetes client.

pub mod access;
pub mod autoscaling;
pub mod backup;
pub mod backup_policy;
pub mod capacity;
pub mod catch_up;
pub mod cluster;
pub mod conditions;
pub mod destination;
pub mod divergence;
pub mod duration;
pub mod env;
pub mod job;
pub mod names;
pub mod namespace;
mod operation;
pub mod predecessor;
pub mod quantity;
pub mod reference;
pub mod release;
pub mod restore;
pub mod schedule;
pub mod schema;
pub mod service;
pub mod split;
pub mod standby;
pub mod status;
pub mod template;
pub mod time;
pub mod validate;

pub use backup::{TaskStoreBackup, TaskStoreBackupStatus};
pub use backup_policy::BackupPolicy;
pub use cluster::{TaskStoreCluster, TaskStoreClusterSpec};
pub use conditions::{ConditionType, Reason};
pub use names::MemberId;
pub use names::{GROUP, VERSION};
pub use namespace::{TaskStoreNamespace, TaskStoreNamespaceStatus};
pub use restore::{TaskStoreRestore, TaskStoreRestoreStatus};
pub use status::TaskStoreClusterStatus;
pub use validate::{Violation, validate};
