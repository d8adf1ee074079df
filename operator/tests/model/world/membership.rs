//! Models Raft's membership changes, and checks which members may be added and removed.

use operator::world::{Guard, VolumeState};
use std::collections::BTreeSet;

use crds::cluster::OnDrain;
use crds::job::JoinStep;
use crds::status::{Membership, OperationKind};
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus};
use jiff::{SignedDuration, Timestamp};

use super::World;
use super::raft::{has_quorum, serves};

use super::effects::{Outcome, Rejected};

impl World {
    pub(super) fn initialize(&mut self, on: MemberId, voters: &[MemberId]) -> Outcome {
        let set: BTreeSet<MemberId> = voters.iter().copied().collect();
        if let Some(config) = &self.raft.config {
            assert_eq!(
                config.voters, set,
                "initialize is only ever repeated with the same set"
            );
            return Ok(());
        }
        let status = self
            .cluster
            .as_ref()
            .and_then(|known| known.status.as_ref());
        let identity = status.and_then(|status| status.identity.as_ref());
        let founders = identity.map(|known| known.founders.iter().copied().collect());
        assert_eq!(
            founders.as_ref(),
            Some(&set),
            "initialize carries the founders that are recorded"
        );
        let has_rules = self
            .cluster
            .as_ref()
            .is_some_and(operator::world::default_access::has_rules);
        assert!(
            !has_rules || set.is_subset(&self.told_founders),
            "a store with rules begins without them"
        );
        for voter in voters {
            let volume = self
                .objects
                .volume_of(*voter)
                .expect("every founder has a volume");
            assert_eq!(
                volume.state,
                VolumeState::Formatted,
                "every founder's volume is labelled first"
            );
            assert!(
                self.disks[&volume.uid].stamped,
                "every founder's volume is stamped first"
            );
        }
        self.raft.term = 1;
        self.raft.commit(Membership {
            voters: set,
            ..Membership::default()
        });
        let volume = self.objects.volume_of(on).ok_or(Rejected("no volume"))?;
        if let Some(disk) = self.disks.get_mut(&volume.uid) {
            disk.known.clone_from(&self.raft.config);
        }
        Ok(())
    }

    pub(super) fn reserve(&mut self, seen: &TaskStoreCluster, count: u32) -> Outcome {
        let mut status = seen.status.clone().unwrap_or_default();
        let is_spread = is_spread(&status);
        let operation = status.operation.as_mut().ok_or(Rejected("no operation"))?;
        let is_counted =
            operation.job.kind() == OperationKind::Replace && !is_spread && !operation.is_migration;
        let (id, begun) = (operation.id.clone(), operation.started_at.0);
        let new = self.raft.reserve(&id, count);
        *operation.job.joining().expect("it adds members") = JoinStep::CreateMembers(new);
        self.recheck_cluster(seen)?;
        if is_counted {
            self.replacements.insert(id, begun);
            let is_near =
                |at: &&Timestamp| at.duration_since(begun).abs() < SignedDuration::from_hours(1);
            let near = self.replacements.values().filter(is_near).count();
            let most = usize::try_from(seen.spec.replacement.max_per_hour).unwrap_or(0);
            let is_drain =
                seen.spec.replacement.on_drain == OnDrain::Replace && !self.cordoned.is_empty();
            let most = if is_drain {
                most.max(self.voters().len())
            } else {
                most
            };
            assert!(near <= most, "{near} replacements begin within an hour");
        }
        self.write_status(status);
        Ok(())
    }

    pub(super) fn commit(&mut self, next: Membership) {
        self.raft.commit(next);
        self.raft.spread(&self.objects, &mut self.disks);
    }

    pub(super) fn guarded_config(&self, guard: Guard) -> Result<Membership, Rejected> {
        let config = self
            .raft
            .config
            .clone()
            .ok_or(Rejected("no configuration"))?;
        let leads = |leader| serves(&self.objects, &self.disks, leader);
        let holds = self.raft.leader.is_some_and(leads)
            && has_quorum(&self.objects, &self.disks, &config)
            && self.raft.term == guard.term
            && config.log_id == guard.log_id;
        if holds {
            Ok(config)
        } else {
            Err(Rejected("the configuration or the term moved"))
        }
    }

    pub(super) fn set_voters(&mut self, voters: &BTreeSet<MemberId>, guard: Guard) -> Outcome {
        let mut next = self.guarded_config(guard)?;
        assert!(
            !next.is_joint() || next.voters == *voters,
            "a change that is half done is finished as it was begun"
        );
        let added: Vec<MemberId> = voters.difference(&next.voters).copied().collect();
        let removed: Vec<MemberId> = next.voters.difference(voters).copied().collect();
        self.check_change(&added, &removed);
        for member in &added {
            assert!(
                next.learners.contains(member),
                "{member} was not a learner before"
            );
            // The pod may have been deleted since the decision. A missing pod is labelled when it is recreated.
            if let Some(pod) = self.objects.pod_of(*member) {
                assert!(pod.is_voter, "a new voter is counted by the budget first");
            }
        }
        let leader = self.raft.leader.expect("guarded");
        assert!(
            voters.contains(&leader),
            "a leader hands over before it goes"
        );
        let budget = self
            .objects
            .budget
            .as_ref()
            .expect("a change needs a budget");
        let counted = self
            .objects
            .pods
            .values()
            .filter(|pod| pod.is_voter && pod.ready);
        assert!(
            budget.disruptions_allowed == 0 && budget.min_available as usize >= counted.count(),
            "the voters are changed with an open budget"
        );
        next.learners.retain(|learner| !voters.contains(learner));
        if !next.is_joint() {
            next.joint = std::mem::replace(&mut next.voters, voters.clone());
            self.commit(next.clone());
            if self.raft.is_caller_gone {
                return Ok(());
            }
        }
        next.joint.clear();
        self.commit(next);
        self.check_quorum("the voters were set");
        Ok(())
    }
}

impl World {
    /// Checks the members that a change adds and removes. A scale-out only adds and a scale-in only removes. A
    /// replacement adds one member and removes one, which must be lost, be misplaced or share its node.
    pub(super) fn check_change(&self, added: &[MemberId], removed: &[MemberId]) {
        if added.is_empty() || removed.is_empty() {
            return;
        }
        let status = self.cluster.as_ref().and_then(|known| known.status.clone());
        let status = status.expect("it was written");
        let is_spread = is_spread(&status);
        let operation = status.operation;
        let is_growth = operation.as_ref().is_some_and(|it| it.is_growth);
        let operation = operation
            .expect("voters are exchanged by an operation")
            .job
            .fields();
        assert_eq!(operation.kind, OperationKind::Replace);
        assert_eq!((added.len(), removed.len()), (1, 1), "one for one");
        assert_eq!(added, operation.members.as_slice());
        assert_eq!(operation.replaces.as_ref(), removed.first());
        let node = |member: MemberId| self.objects.pod_of(member)?.node.clone();
        let config = self.raft.config.as_ref().expect("it has voters");
        let mut others = config
            .voters
            .iter()
            .filter(|voter| !removed.contains(voter));
        let is_alone = others.all(|other| node(*other) != node(added[0]));
        // Without node labels, the operator must assume that a new selector excludes the member's node.
        let is_misplaced = self.is_misplaced(removed[0]) || !self.may_watch_nodes;
        assert!(
            self.lost.contains(&removed[0]) || is_misplaced || is_growth || (is_spread && is_alone),
            "{} is replaced and was never lost or misplaced, nor has the new one a node of its own",
            removed[0]
        );
    }
}

/// Whether the operation replaces a voter to move two voters apart. Status counts only replacements of lost voters.
fn is_spread(status: &TaskStoreClusterStatus) -> bool {
    let begun = status.operation.as_ref().map(|known| &known.started_at);
    begun.is_some_and(|begun| !status.replacements.contains(begun))
}
