//! The API types: the kinds TaskStoreCluster, TaskStoreBackup and TaskStoreRestore, with their rules, names and
//! conditions.
//!
//! ```text
//! cluster.rs  spec, field by field                   names.rs       every derived name, label and address
//! status.rs   what the operator reports              conditions.rs  condition types and reasons
//! validate.rs rules, as CEL and as a pure function   schema.rs      the generated CRDs
//! quantity.rs parses amounts like `10Gi`             duration.rs    parses times like `1h30m`
//! template.rs the user's pod around each member      destination.rs where backups are
//! backup.rs   one backup                             restore.rs     restores a cluster from a backup
//! backup_policy.rs  when backups are made            schedule.rs    when the next backup is due
//! service.rs  the Service for clients                access.rs      who may do what
//! job.rs      each job's steps, with their data      operation.rs   the job in flight, in status
//! ```
//!
//! This crate is pure: it has no async code, clock, randomness or Kubernetes client. The operator, the chart and
//! the tests use its constants, so every name and condition is defined exactly once.
//!
//! Decisions that bind this crate:
//! - A validation rule bounds `replicas`, not a schema `enum`: an enum fails before any rule runs, and
//!   "Unsupported value: 4" does not explain why an even number is refused.
//! - The rules live in one table that feeds both the CRD and [`validate::validate`]. Each reconcile checks them
//!   again, because an object may be older than its rules.
//! - `schema` removes parts of the schemars output that break GitOps tools: `nullable`, float bounds and foreign
//!   number formats. It also bounds every string, list and map, because CEL's cost check requires it.

pub mod access;
pub mod backup;
pub mod backup_policy;
pub mod cluster;
pub mod conditions;
pub mod destination;
pub mod duration;
pub mod job;
pub mod names;
mod operation;
pub mod quantity;
pub mod restore;
pub mod schedule;
pub mod schema;
pub mod service;
pub mod status;
pub mod template;
pub mod validate;

pub use backup::{TaskStoreBackup, TaskStoreBackupStatus};
pub use backup_policy::BackupPolicy;
pub use cluster::{TaskStoreCluster, TaskStoreClusterSpec};
pub use conditions::{ConditionType, Reason};
pub use names::MemberId;
pub use restore::{TaskStoreRestore, TaskStoreRestoreStatus};
pub use status::TaskStoreClusterStatus;
pub use validate::{Violation, validate};

/// The API group of all our kinds, and the prefix of our labels and annotations.
pub const GROUP: &str = "taskstore.dev";
/// The only version so far.
pub const VERSION: &str = "v1alpha1";
