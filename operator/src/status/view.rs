//! The inputs of the status of a pass, and the sentences that several conditions share.

use crds::{Reason, TaskStoreCluster};
use jiff::Timestamp;

use crate::error::Error;
use crate::jobs::reports::{Said, no};
use crate::jobs::{self, Plan, Waiting};
use crate::world::{Leader, Observed};

pub struct View<'a> {
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    pub plan: &'a Plan,
    pub leader: Option<Leader<'a>>,
    /// Why the actions of the pass were not all carried out.
    pub failure: Option<&'a Error>,
    pub now: Timestamp,
}

impl View<'_> {
    pub fn is_initialized(&self) -> bool {
        let identity = self.plan.progress.identity.as_ref();
        identity.is_some_and(|identity| identity.initialized)
    }

    /// Whether the cluster is hibernated. It is kept awake if its volumes would be deleted together with its pods.
    pub fn is_asleep(&self) -> bool {
        let is_kept = |waiting: &Waiting| matches!(waiting, Waiting::KeptAwake(..));
        let is_asleep = jobs::is_asleep(self.cluster, &self.plan.progress);
        is_asleep && !self.plan.waiting.iter().any(is_kept)
    }
}

pub fn asleep() -> Said {
    let words = "spec.hibernated is set: all members are stopped and their PVCs are kept";
    no(Reason::Hibernated, words)
}

pub fn not_initialized() -> Said {
    no(Reason::NotInitialized, "the store is not initialized yet")
}
