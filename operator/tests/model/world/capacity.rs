//! Models the store's budgets and quotas. Members reject a quota for the namespace `wrong`.

use crds::{MemberId, TaskStoreCluster};
use limits::{MemoryPlan, storage_budget_bytes};
use operator::world::capacity::{AppliedQuotas, Capacity, FullNamespaces, MIB, Usage};
use operator::world::digest;

use super::World;
use super::effects::{Outcome, Rejected};

#[derive(Clone, Default)]
pub struct Contents {
    pub used_mib: u64,
    pub history_mib: u64,
    pub payload_mib: u64,
    pub full: Option<FullNamespaces>,
    /// The namespace patterns that have a quota.
    pub quotas: Vec<String>,
    /// The access rules that the leader was sent last.
    pub access: Option<crds::access::Access>,
    /// Whether requested snapshots never finish.
    pub is_snapshot_stuck: bool,
}

impl World {
    fn has_budgets(&self) -> bool {
        self.raft.feature_level >= 7
    }

    pub fn capacity_report(&self, member: MemberId) -> Option<Box<Capacity>> {
        if !self.has_budgets() || self.raft.leader != Some(member) {
            return None;
        }
        let contents = &self.contents;
        let voters = &self.raft.config.as_ref()?.voters;
        let of_memory = |voter: &MemberId| {
            let limit = self.memory_limit(self.objects.pod_of(*voter)?);
            Some((MemoryPlan::for_limit(limit).budget_bytes, *voter))
        };
        let (budget_bytes, member) = voters.iter().filter_map(of_memory).min()?;
        let volume_bytes = voters
            .iter()
            .filter_map(|voter| self.file_system_bytes(*voter))
            .min()?;
        let memory = Usage {
            budget_bytes,
            member,
            used_bytes: contents.used_mib * MIB,
        };
        Some(Box::new(Capacity {
            memory,
            storage: Usage {
                budget_bytes: storage_budget_bytes(volume_bytes, 1 << 30),
                used_bytes: memory.used_bytes + contents.payload_mib * MIB,
                ..memory
            },
            history_bytes: contents.history_mib * MIB,
            data_bytes: (contents.used_mib + contents.history_mib) * MIB,
            full: contents.full.clone(),
            has_quotas: !contents.quotas.is_empty(),
        }))
    }

    pub(super) fn set_quotas(&mut self, seen: &TaskStoreCluster, leader: MemberId) -> Outcome {
        if self.raft.leader != Some(leader) {
            return Err(Rejected("another one leads"));
        }
        assert!(self.has_budgets(), "quotas were sent too early");
        let quotas = &seen.spec.quotas;
        let patterns = Vec::from_iter(quotas.iter().flat_map(|it| it.namespaces.clone()));
        let is_wrong = patterns.iter().any(|pattern| pattern == "wrong");
        if !is_wrong {
            self.contents.quotas = patterns;
        }
        self.objects.responses.applied_quotas = Some(AppliedQuotas {
            incarnation: leader.incarnation(),
            quotas: digest(quotas),
            rejected: is_wrong.then(|| "quotas[0] is wrong".into()),
        });
        Ok(())
    }
}
