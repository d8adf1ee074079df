//! Reads the state of a world for assertions.

use crds::conditions::get;
use crds::{ConditionType, MemberId, TaskStoreClusterStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use operator::plan::Plan;

use super::World;

impl World {
    /// Empty until the first reconcile.
    pub fn status(&self) -> TaskStoreClusterStatus {
        let cluster = self.cluster.as_ref().expect("there is a cluster");
        cluster.status.clone().unwrap_or_default()
    }

    pub fn condition(&self, kind: ConditionType) -> Condition {
        let found = get(&self.status().conditions, kind).cloned();
        found.expect("it is in status")
    }

    /// Returns what the operator would decide now.
    pub fn plan(&self) -> Plan {
        self.plan_for(&self.look().expect("there is a cluster"))
    }

    pub fn voters(&self) -> Vec<MemberId> {
        Vec::from_iter(self.raft.config.clone().expect("it serves").voters)
    }
}
