//! The inputs of the status computation, and messages that several conditions share.

use crds::job::{Job, RestoreStep};
use crds::status::ReplayCrash;
use crds::{Reason, TaskStoreCluster};
use jiff::Timestamp;

use crate::error::Error;
use crate::plan::reports::{Condition, no};
use crate::plan::{self, Plan, Waiting};
use crate::world::{Leader, Names, Observed};

pub struct View<'a> {
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    pub plan: &'a Plan,
    pub leader: Option<Leader<'a>>,
    pub failure: Option<&'a Error>,
    pub replay_crash: Option<&'a ReplayCrash>,
    pub names: Names<'a>,
    pub now: Timestamp,
}

impl View<'_> {
    /// A restore records its identity long before it has its data.
    pub fn is_initialized(&self) -> bool {
        let job = self.plan.progress.operation.as_ref().map(|it| &it.job);
        let identity = self.plan.progress.identity.as_ref();
        identity.is_some_and(|identity| identity.initialized)
            && !matches!(job, Some(Job::Restore(RestoreStep::Fill(_))))
    }

    /// Hibernation is blocked while deleting the pods would also delete their volumes.
    pub fn is_hibernated(&self) -> bool {
        let is_kept = |waiting: &Waiting| matches!(waiting, Waiting::HibernationBlocked(..));
        let is_hibernated = plan::is_hibernated(self.cluster, &self.plan.progress);
        is_hibernated && !self.plan.waiting.iter().any(is_kept)
    }
}

pub fn hibernated() -> Condition {
    let message = "spec.hibernated is set: all members are stopped and their PVCs are kept";
    no(Reason::Hibernated, message)
}

pub fn not_initialized() -> Condition {
    no(Reason::NotInitialized, "the store is not initialized yet")
}
