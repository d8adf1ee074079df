//! Models in-place resizes, and what limits the size of pods and volumes.

use std::collections::BTreeMap;

use crds::names::annotation;
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus, quantity};
use operator::resources;
use operator::world::capacity::DataUsage;
use operator::world::sizes::{self, Memory, Resource};
use operator::world::{self, Observed, Pod, Report, Resize, StartMode, VersionedRef};

use super::World;
use super::effects::{Outcome, Rejected, guarded};

/// What becomes of a resize.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Resizing {
    #[default]
    Works,
    Rejected,
    Infeasible,
    Deferred,
}

#[derive(Clone, Default)]
pub struct Room {
    pub resizing: Resizing,
    /// No node has room for a pod with a higher limit.
    pub node_memory_mib: Option<u64>,
    /// A quota rejects new pods or PVCs that are larger than the spec's.
    pub quota: Option<Resource>,
    /// The quota came after the store had grown, so it may reject any member.
    pub is_quota_new: bool,
    /// Expansions are accepted, but never finish.
    pub is_expansion_stuck: bool,
    /// Every volume is a directory in a file system of this size.
    pub shared_file_system_gib: Option<u64>,
    /// File systems up to this size are filling up.
    pub low_disk_up_to_gib: u64,
    /// What the bucket says about the data to restore.
    pub source: Option<DataUsage>,
    /// By pod UID, the limit of a container that has not been resized yet.
    unresized: BTreeMap<String, Option<u64>>,
}

impl Room {
    pub fn fits(&self, limit_bytes: Option<u64>) -> bool {
        self.node_memory_mib
            .is_none_or(|mib| limit_bytes <= Some(mib << 20))
    }
}

/// The operator knows these only from its own requests.
pub fn forget_rejections(observed: &mut Observed) {
    let responses = &mut observed.responses;
    responses.rejected_expansion.clear();
    responses.rejected_resize.clear();
    responses.rejected_create = None;
}

pub fn describe(status: &TaskStoreClusterStatus) -> String {
    let sizes = Resource::ALL.map(|resource| {
        let size = resource
            .of(status.autoscaling.as_ref())
            .cloned()
            .unwrap_or_default();
        let target = size
            .target
            .map(|it| format!(" to {}", it.0))
            .unwrap_or_default();
        let failed = if size.failure.is_some() {
            " (failed)"
        } else {
            ""
        };
        format!(
            "{resource} {}{target}{failed}",
            size.current.map_or("of the spec".into(), |it| it.0)
        )
    });
    sizes.join(", ")
}

impl World {
    /// Returns the limit that the member's container has.
    pub fn memory_limit(&self, pod: &Pod) -> Option<u64> {
        self.room
            .unresized
            .get(&pod.uid)
            .copied()
            .unwrap_or(pod.memory_limit)
    }

    /// A file system takes 3% of its volume.
    pub(super) fn file_system_bytes(&self, member: MemberId) -> Option<u64> {
        let own = self.objects.volume_of(member)?.capacity_bytes? / 100 * 97;
        Some(
            self.room
                .shared_file_system_gib
                .map_or(own, |gib| gib << 30),
        )
    }

    pub(super) fn report_needs(&self, report: &mut Report) {
        let is_low = |bytes: &u64| *bytes <= self.room.low_disk_up_to_gib << 30;
        report.low_disk_bytes = self.file_system_bytes(report.member).filter(is_low);
        let pod = self.objects.pod_of(report.member);
        report.source_usage = self
            .room
            .source
            .filter(|_| pod.is_some_and(|pod| pod.start == StartMode::Restore));
    }

    /// Whether a restoring member has room for the data. Otherwise it keeps failing.
    pub(super) fn fits_source(&self, member: MemberId) -> bool {
        self.room.source.is_none_or(|source| {
            let limit = self.objects.pod_of(member).and_then(|pod| pod.memory_limit);
            limit > Some(2 * source.memory_bytes)
                && self.file_system_bytes(member) > Some(2 * source.storage_bytes)
        })
    }

    pub(super) fn admit(
        &mut self,
        seen: &TaskStoreCluster,
        member: MemberId,
        resource: Resource,
    ) -> Outcome {
        if self.room.quota != Some(resource) {
            return Ok(());
        }
        let sized = sizes::for_member(seen, member, self.objects.volume_of(member));
        if resource.size(&sized).min == resource.size(seen).min {
            return Ok(());
        }
        assert!(
            self.room.is_quota_new || sizes::larger_successor(seen) == Some(member),
            "{member} cannot start"
        );
        self.objects.responses.rejected_create = Some(world::Rejected {
            subject: (member, resource),
            message: format!("exceeded quota for {resource}"),
            at: self.now,
        });
        Err(Rejected("exceeded quota"))
    }

    pub(super) fn resize_pod(&mut self, seen: &VersionedRef, memory: &Memory) -> Outcome {
        let pod = self.objects.pod_of(seen.member).ok_or(Rejected("no pod"))?;
        guarded(&pod.version, &seen.version)?;
        let (has, limit) = (self.memory_limit(pod), memory.limit_bytes());
        assert!(
            has.is_some_and(|has| has <= limit),
            "memory never shrinks in place"
        );
        if self.room.resizing == Resizing::Rejected {
            let rejected = world::Rejected {
                subject: (seen.uid.clone(), limit),
                message: "pods/resize is forbidden".into(),
                at: self.now,
            };
            self.objects
                .responses
                .rejected_resize
                .insert(seen.member, rejected);
            return Ok(());
        }
        self.room.unresized.insert(seen.uid.clone(), has);
        let pod = self.pod_mut(seen.member);
        (pod.memory_request, pod.memory_limit) =
            (quantity::units(memory.request_or_limit()), Some(limit));
        pod.resize = Resize::InProgress;
        Ok(())
    }

    /// Runs the kubelets' part.
    pub(super) fn resize_pods(&mut self) {
        let pods = self.objects.pods.values_mut();
        let pods = pods.filter(|pod| {
            pod.node
                .as_ref()
                .is_some_and(|node| !self.dead.contains(node))
        });
        for pod in pods.filter(|pod| pod.resize != Resize::Done) {
            let (since, message) = (self.now, "the node is full".to_owned());
            match self.room.resizing {
                Resizing::Deferred if pod.resize != Resize::InProgress => {}
                Resizing::Deferred => pod.resize = Resize::Deferred { since, message },
                Resizing::Works if self.room.fits(pod.memory_limit) => {
                    self.room.unresized.remove(&pod.uid);
                    pod.resize = Resize::Done;
                }
                _ => pod.resize = Resize::Infeasible("the node is too small".into()),
            }
        }
    }

    pub(super) fn mark_resized(
        &mut self,
        cluster: &TaskStoreCluster,
        seen: &VersionedRef,
        memory: &Memory,
    ) -> Outcome {
        let pod = self.objects.pod_of(seen.member).ok_or(Rejected("no pod"))?;
        guarded(&pod.version, &seen.version)?;
        assert_eq!(
            self.memory_limit(pod),
            Some(memory.limit_bytes()),
            "it was not resized"
        );
        let annotations = resources::pod::hash_annotations(&memory.applied_to(cluster));
        let pod = self.pod_mut(seen.member);
        pod.template_hash
            .clone_from(&annotations[annotation::TEMPLATE_HASH]);
        pod.renderer_revision = annotations[annotation::RENDERER_REVISION]
            .parse()
            .expect("a number");
        pod.hashed_memory = Memory::parse(&annotations[annotation::MEMORY]);
        Ok(())
    }

    pub(super) fn set_memory_limit(&mut self, seen: &VersionedRef, bytes: Option<u64>) -> Outcome {
        let fresh = self.fresh("v");
        let volume = self
            .volume_entry(seen.member)
            .ok_or(Rejected("no volume"))?;
        guarded(&volume.version, &seen.version)?;
        (volume.version, volume.memory_limit) = (fresh, bytes);
        Ok(())
    }
}
