//! Restores, which fill the first volume of a new store or take an existing store back.

use crds::TaskStoreRestoreStatus;
use crds::destination::Lineage;
use crds::restore::{BucketSource, RestoreUpto, TaskStoreRestoreSpec};
use jiff::Timestamp;

/// State of the TaskStoreRestore that a cluster begins with.
#[derive(Clone, Debug, PartialEq)]
pub enum Restore {
    Missing,
    /// The restore has not resolved its source yet.
    Pending,
    /// The restore has ended, or has made another cluster.
    Ended,
    Ordered(Box<RestoreOrder>),
}

/// The source that a restore fills a volume from, and how far to replay it.
#[derive(Clone, Debug, PartialEq)]
pub struct RestoreOrder {
    pub source: BucketSource,
    pub upto: RestoreUpto,
}

/// A restore in place that has not ended.
#[derive(Clone, Debug, PartialEq)]
pub struct InPlace {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub created: Timestamp,
    pub generation: Option<i64>,
    /// The identity that the user expects the cluster to have, as a confirmation.
    pub identity: Lineage,
    pub safety_backup: bool,
    pub spec: TaskStoreRestoreSpec,
    /// The source and the moment to restore. Absent until the source is resolved.
    pub order: Option<RestoreOrder>,
    pub status: TaskStoreRestoreStatus,
}
