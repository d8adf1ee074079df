//! Restores into a new cluster, and in-place restores.

use crds::destination::Lineage;
use crds::restore::{BucketSource, TaskStoreRestoreSpec};
use crds::standby::FollowSource;
use crds::time::RestoreUpto;
use crds::{TaskStoreCluster, TaskStoreRestoreStatus};
use jiff::Timestamp;

use super::cluster::recorded;

/// State of the TaskStoreRestore that provides a new cluster's data.
#[derive(Clone, Debug, PartialEq)]
pub enum Restore {
    Missing,
    Pending,
    /// The restore has finished, or belongs to another cluster.
    Ended,
    Resolved(Box<RestoreRequest>),
}

impl Restore {
    /// Without a TaskStoreRestore, a standby continues from the request in its status.
    pub fn of_standby(cluster: &TaskStoreCluster) -> Option<Self> {
        let follow = &recorded(cluster).standby.as_ref()?.follow;
        Some(Self::Resolved(Box::new(RestoreRequest::following(follow))))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreRequest {
    pub source: BucketSource,
    pub upto: RestoreUpto,
    /// Set for a standby.
    pub follow: Option<FollowSource>,
}

impl RestoreRequest {
    /// The member finds the primary's incarnation itself, so the request starts at the first.
    pub fn following(follow: &FollowSource) -> Self {
        let lineage = Lineage {
            cluster_id: follow.cluster_id.clone(),
            incarnation: 1,
        };
        Self {
            source: BucketSource {
                destination: follow.destination.clone(),
                lineage,
                backup: None,
            },
            upto: RestoreUpto::default(),
            follow: Some(follow.clone()),
        }
    }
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
