//! Models a bucket that a new cluster is restored from, and the member that restores it.

use std::collections::BTreeSet;

use crds::cluster::VolumePolicy;
use crds::destination::{Destination, Lineage};
use crds::predecessor::WhenRecreated;
use crds::restore::BucketSource;
use crds::status::{LogId, Membership, OperationKind, Restored};
use crds::time::RestoreUpto;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::world::{Observed, Restore, RestoreProgress, RestoreRequest, StartMode};

use super::World;

/// Incarnation of the store that was backed up.
const INCARNATION: u16 = 4;
const LAST: LogId = LogId { term: 7, index: 90 };

pub fn order() -> RestoreRequest {
    RestoreRequest {
        source: BucketSource {
            destination: Destination {
                url: "s3://bucket/team".into(),
                ..Destination::default()
            },
            lineage: Lineage {
                cluster_id: "lost".into(),
                incarnation: INCARNATION,
            },
            backup: None,
        },
        upto: RestoreUpto::default(),
        follow: None,
    }
}

impl World {
    /// Creates a cluster the way a TaskStoreRestore does.
    pub fn create_restored(&mut self, replicas: i32) {
        self.create(replicas, VolumePolicy::Retain, VolumePolicy::Delete);
        self.edit(|cluster| cluster.spec.restored_by = Some("r".into()));
        self.objects.restore = Some(Restore::Resolved(Box::new(order())));
    }

    /// Creates a cluster with `whenRecreated: Restore`, whose bucket has these predecessors.
    pub fn create_recovering(&mut self, predecessors: &[&str]) {
        self.create(3, VolumePolicy::Retain, VolumePolicy::Delete);
        self.bucket.predecessors = predecessors.iter().map(ToString::to_string).collect();
        self.back_up(|policy| policy.when_recreated = WhenRecreated::Restore);
    }

    /// Returns the restore that the operator sees. It asks the API server only while the cluster has not started.
    pub fn restore_seen(&self) -> Option<Restore> {
        let cluster = self.cluster.as_ref()?;
        if cluster.spec.restored_by.is_none() {
            return Restore::of_standby(cluster);
        }
        let status = cluster.status.as_ref();
        let operation = status.and_then(|status| status.operation.as_ref());
        let has_begun = status.is_some_and(|status| status.identity.is_some())
            && operation.is_none_or(|operation| operation.job.kind() != OperationKind::Restore);
        match (has_begun, &self.objects.restore) {
            (true, _) => None,
            (false, None) => Some(operator::observe::objects::restore(None, cluster)),
            (false, known) => known.clone(),
        }
    }

    /// Fills the blank disks of members in restore mode, unless the bucket rejects.
    pub fn fill_disks(&mut self) {
        let starts_so = |objects: &Observed| {
            let pods = objects.pods.values();
            let restoring = pods.filter(|pod| pod.runs() && pod.start == StartMode::Restore);
            restoring.map(|pod| pod.member).collect::<Vec<_>>()
        };
        for member in starts_so(&self.objects) {
            let (is_standby, standby) = (self.is_standby(member), self.standby_report(member));
            let Some(volume) = self
                .objects
                .volume_of(member)
                .filter(|_| self.fits_source(member))
            else {
                continue;
            };
            let Some(disk) = self.disks.get_mut(&volume.uid).filter(|disk| !disk.stamped) else {
                continue;
            };
            match &self.restore_response {
                Some(RestoreProgress::IncarnationTaken(highest))
                    if member.incarnation() > *highest => {}
                Some(progress) => {
                    disk.restore_progress = Some(progress.clone());
                    continue;
                }
                None => {}
            }
            let before = match standby {
                Some(report) => {
                    disk.restore_progress = Some(RestoreProgress::Standby(Box::new(report)));
                    continue;
                }
                None if is_standby => 1,
                None => INCARNATION,
            };
            let requests = self
                .restores
                .iter()
                .filter_map(|known| known.request.as_ref());
            let in_place = requests.map(|order| order.source.lineage.incarnation).max();
            let before = in_place.unwrap_or(before);
            assert!(member.incarnation() > before, "tokens only grow");
            let config = Membership {
                voters: BTreeSet::from([member]),
                log_id: LAST,
                ..Membership::default()
            };
            disk.stamped = true;
            disk.member = Some(member);
            disk.known = Some(config.clone());
            disk.restore_progress = Some(RestoreProgress::Done {
                restored: Box::new(Restored {
                    parent: Lineage::default(),
                    backup: "b".into(),
                    log_id: LAST,
                    restored_to: Time(self.now),
                    state_hash: "5a".into(),
                    tasks: 3,
                    claimed: true,
                    lossless: is_standby && !self.takeover.is_primary_lost,
                    had_access_rules: !self.bucket.is_open,
                    namespaces: None,
                    upto: Default::default(),
                    restore: None,
                }),
                is_end: self.bucket.is_end,
            });
            // While an old store still serves, the restored one starts only after the old one has stopped.
            if self.raft.config.is_none() {
                self.raft.begin(member, config);
            }
        }
    }
}
