//! Restores into a new cluster, and in-place restores.

use crds::TaskStoreRestoreStatus;
use crds::destination::Lineage;
use crds::restore::{BucketSource, RestoreUpto, TaskStoreRestoreSpec};
use jiff::Timestamp;

/// State of the TaskStoreRestore that provides a new cluster's data.
#[derive(Clone, Debug, PartialEq)]
pub enum Restore {
    Missing,
    Pending,
    /// The restore has finished, or belongs to another cluster.
    Ended,
    Resolved(Box<RestoreRequest>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreRequest {
    pub source: BucketSource,
    pub upto: RestoreUpto,
}

#[derive(Clone, Debug, PartialEq)]
pub struct InPlaceRestore {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub created: Timestamp,
    pub generation: Option<i64>,
    /// The identity that the user expects the cluster to have, as a confirmation.
    pub identity: Lineage,
    pub safety_backup: bool,
    pub spec: TaskStoreRestoreSpec,
    /// `None` until the source is resolved.
    pub request: Option<RestoreRequest>,
    pub status: TaskStoreRestoreStatus,
}
