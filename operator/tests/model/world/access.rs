//! Models how members handle access rules. They reject a rule for the account `wrong`.

use crds::access::DefaultAccess;
use crds::{MemberId, TaskStoreCluster};
use operator::world::{AppliedRules, Observed, level};

use super::World;
use super::effects::{Outcome, Rejected};

impl World {
    pub(super) fn set_access(
        &mut self,
        (cluster, observed): &(TaskStoreCluster, Observed),
        member: MemberId,
        rules: Option<String>,
    ) -> Outcome {
        let Some(config) = &self.raft.config else {
            self.told_founders.insert(member);
            return Ok(());
        };
        if self.raft.leader != Some(member) {
            return Err(Rejected("another one leads"));
        }
        assert!(self.raft.feature_level >= 5, "no store has rules before");
        self.contents.access = level::access(cluster, observed);
        if self.contents.access.is_none() {
            let is_open = cluster.spec.default_access == Some(DefaultAccess::Open);
            for pod in observed
                .present_pods()
                .filter(|it| config.contains(it.member))
            {
                assert!(
                    is_open || pod.access.has_clients_ca,
                    "{} serves anyone",
                    pod.name
                );
                assert!(!pod.access.requires_rules, "{} serves nobody", pod.name);
            }
        }
        let callers = self.contents.access.iter().flat_map(|access| &access.rules);
        let mut callers = callers.flat_map(|rule| &rule.to);
        let is_wrong = callers.any(|caller| caller.service_account.as_deref() == Some("wrong"));
        self.objects.responses.applied_rules = Some(AppliedRules {
            incarnation: config.voters.first().map_or(0, |voter| voter.incarnation()),
            rules,
            rejected: is_wrong.then(|| "rules[0] is wrong".into()),
        });
        Ok(())
    }
}
