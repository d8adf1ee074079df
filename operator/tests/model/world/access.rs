//! Models how members handle access rules. They reject a rule for the account `wrong`.

use crds::{MemberId, TaskStoreCluster};
use operator::world::AppliedRules;

use super::World;
use super::effects::{Outcome, Rejected};

impl World {
    pub(super) fn set_access(
        &mut self,
        seen: &TaskStoreCluster,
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
        let callers = seen.spec.access.iter().flat_map(|access| &access.rules);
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
