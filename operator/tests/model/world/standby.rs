//! Models both sides of a takeover: a standby's member, and a primary that allows one.

use std::collections::BTreeMap;

use crds::split::{Ownership, Split, SplitPhase};
use crds::standby::{FollowSource, Promote, StandbyPosition};
use crds::time::whole_seconds;
use crds::{MemberId, TaskStoreCluster};
use operator::resources::pod::member_container;
use operator::world::standby::{
    Blocker, BucketSettings, StandbyReport, TakeoverPhase, TakeoverReport,
};
use operator::world::{Restore, RestoreRequest};

use super::World;
use super::effects::{Outcome, Rejected};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Takeover {
    /// The promotion that each standby pod was asked for, by UID. A new pod knows of none.
    requested: BTreeMap<String, Promote>,
    pub blocker: Option<Blocker>,
    /// The primary of this standby never seals.
    pub is_primary_lost: bool,
    /// The replicated row of a primary.
    pub row: Option<TakeoverReport>,
    /// The `source.follow.namespaces` of a standby.
    namespaces: Option<Vec<String>>,
    pub ownership: Option<Ownership>,
}

impl Takeover {
    pub fn is_sealed(&self) -> bool {
        let phase = self.row.as_ref().map(|row| &row.phase);
        matches!(phase, Some(TakeoverPhase::Sealed { .. }))
    }
}

impl World {
    pub fn create_standby(&mut self, promote: Promote) {
        self.create_restored(3);
        self.promote(promote);
    }

    pub fn create_split(&mut self, promote: Promote) {
        let owned = vec!["billing".to_owned(), "eu-*".to_owned()];
        self.takeover.namespaces = Some(owned.clone());
        let splits = Vec::new();
        self.takeover.ownership = Some(Ownership { owned, splits });
        self.create_standby(promote);
    }

    /// Sets `source.follow.promote` of the TaskStoreRestore.
    pub fn promote(&mut self, promote: Promote) {
        let source = super::bucket::order().source;
        let request = RestoreRequest::following(&FollowSource {
            destination: source.destination,
            cluster_id: source.lineage.cluster_id,
            namespaces: self.takeover.namespaces.clone(),
            promote,
            drain: "30s".into(),
        });
        self.objects.restore = Some(Restore::Resolved(Box::new(request)));
    }

    pub fn allow_takeover(&mut self) {
        self.run();
        self.back_up(|policy| policy.allow_takeover = true);
    }

    /// Lets a standby take over from this store.
    pub fn seal(&mut self) {
        let row = self.takeover.row.as_mut().expect("takeover is allowed");
        let successor = "west".to_owned();
        row.phase = TakeoverPhase::Sealed { successor };
    }

    /// Lets a standby take over some namespaces of this store.
    pub fn split(&mut self, phase: SplitPhase) {
        let split = Split {
            namespaces: vec!["billing".into(), "eu-*".into()],
            successor: "west".into(),
            phase,
            seal_index: (phase == SplitPhase::Moved).then_some(70),
            undeleted: Vec::from_iter((phase == SplitPhase::Moved).then(|| "eu-1".into())),
        };
        self.takeover.ownership = Some(Ownership {
            owned: vec!["*".into()],
            splits: vec![split],
        });
    }

    pub fn arguments_of(&self, member: MemberId) -> Vec<String> {
        let pod = self.objects.pod_of(member);
        let spec = pod.and_then(|pod| self.rendered_pods.get(&pod.uid)?.spec.as_ref());
        let arguments = spec.and_then(|spec| member_container(spec)?.args.clone());
        arguments.unwrap_or_default()
    }

    pub(super) fn is_standby(&self, member: MemberId) -> bool {
        let arguments = self.arguments_of(member);
        arguments.iter().any(|it| it.contains("\"follow\":true"))
    }

    /// Returns the report of a standby that is not promoted yet.
    pub(super) fn standby_report(&self, member: MemberId) -> Option<StandbyReport> {
        if !self.is_standby(member) {
            return None;
        }
        let Takeover {
            requested,
            blocker,
            is_primary_lost,
            ..
        } = &self.takeover;
        let requested = requested.get(&self.objects.pod_of(member)?.uid);
        let requested = requested.copied().unwrap_or_default();
        let blocker = match (requested, is_primary_lost) {
            (Promote::Switchover, true) => blocker.or(Some(Blocker::PrimarySilent)),
            _ => *blocker,
        };
        (requested == Promote::Never || blocker.is_some()).then(|| StandbyReport {
            failover_wait_seconds: 0,
            is_elected: false,
            is_primary_open: self.bucket.is_open,
            requested,
            applied: Some(StandbyPosition {
                index: 90,
                time: whole_seconds(0),
            }),
            blocker: blocker.map(|blocker| (blocker, format!("{blocker:?}"))),
        })
    }

    pub(super) fn request_promotion(&mut self, member: MemberId, promote: Promote) -> Outcome {
        let pod = self.objects.pod_of(member).ok_or(Rejected("no pod"))?;
        let known = self.takeover.requested.entry(pod.uid.clone()).or_default();
        *known = promote.max(*known);
        Ok(())
    }

    pub(super) fn set_takeover(
        &mut self,
        seen: &TaskStoreCluster,
        leader: MemberId,
        is_allowed: bool,
    ) -> Outcome {
        if self.raft.leader != Some(leader) || self.takeover.is_sealed() {
            return Err(Rejected("another one leads, or the store is sealed"));
        }
        let ownership = self.takeover.ownership.as_ref();
        if ownership.and_then(Ownership::draining).is_some() {
            return Err(Rejected("a split is draining"));
        }
        assert!(
            self.raft.feature_level >= 6,
            "no store can be sealed before"
        );
        let policy = seen.spec.backup.as_ref().filter(|_| is_allowed);
        self.takeover.row = policy.map(|policy| TakeoverReport {
            phase: TakeoverPhase::Allowed,
            bucket: BucketSettings::of(&policy.destination),
            failed_check: None,
        });
        Ok(())
    }
}
