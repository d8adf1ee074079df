//! Splits reconciles between two queues, so that a lost zone, which queues every cluster again and again, does not
//! delay a user's change. Nor does a change to every cluster delay healing.

use crds::TaskStoreCluster;
use crds::job::Job;

use crate::world::{identity, job, recorded};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// A new cluster, a new spec, or an operation that follows from one.
    Changes,
    /// Everything else, including replacements.
    Routine,
}

impl Lane {
    pub fn of(cluster: &TaskStoreCluster) -> Self {
        let is_new = !identity(cluster).is_some_and(|identity| identity.initialized);
        let is_edited = recorded(cluster).observed_generation != cluster.metadata.generation;
        let is_changing = job(cluster).is_some_and(|job| !matches!(job, Job::Replace(..)));
        match is_new || is_edited || is_changing {
            true => Self::Changes,
            false => Self::Routine,
        }
    }
}
