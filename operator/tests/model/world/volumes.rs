//! Applies the operator's actions to the members' volumes.

use crds::{MemberId, quantity};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::observe::objects;
use operator::resources;
use operator::world::{self, VolumeState};

use super::nodes::DEFAULT_CLASS;
use super::{Disk, World};

use super::effects::{Outcome, Rejected, guarded};

impl World {
    pub(super) fn create_volume(&mut self, member: MemberId) {
        let cluster = self.cluster.clone().expect("there is a cluster");
        let searches = cluster
            .spec
            .backup
            .as_ref()
            .is_some_and(|it| it.searches_before_start());
        let identity = operator::world::identity(&cluster);
        assert!(identity.is_some() || searches, "recorded first");
        let cluster_id = identity.map_or(self.uid(), |it| it.cluster_id.clone());
        if self.objects.volume_of(member).is_some() {
            return;
        }
        self.assert_left(member, "a volume is made for it");
        let sized = world::sizes::for_member(&cluster, member, None);
        let mut claim = resources::pvc::build(&sized, &cluster_id, member);
        let class = &mut claim.spec.as_mut().expect("rendered").storage_class_name;
        class.get_or_insert_with(|| DEFAULT_CLASS.into());
        self.stamp(&mut claim.metadata);
        let volume = objects::volume(&claim, &self.uid()).expect("what we render can be read");
        self.disks.insert(volume.uid.clone(), Disk::default());
        self.objects.volumes.insert(volume.name.clone(), volume);
    }

    pub(super) fn mark_volume(
        &mut self,
        member: MemberId,
        version: &str,
        state: VolumeState,
    ) -> Outcome {
        let fresh = self.fresh("v");
        let volume = self.volume_entry(member).ok_or(Rejected("no volume"))?;
        guarded(&volume.version, version)?;
        volume.version = fresh;
        volume.state = state;
        Ok(())
    }

    pub(super) fn grow_volume(&mut self, member: MemberId, size: &str, version: &str) -> Outcome {
        let bytes = quantity::units(&Quantity(size.to_owned())).expect("the spec is valid");
        let rejected = world::Rejected {
            subject: bytes,
            message: "the class does not expand volumes".into(),
            at: self.now,
        };
        let (fresh, is_fixed) = (self.fresh("v"), self.has_fixed_volumes);
        let volume = self.volume_entry(member).ok_or(Rejected("no volume"))?;
        guarded(&volume.version, version)?;
        assert!(bytes > volume.requested_bytes, "a volume only grows");
        assert!(volume.capacity_bytes.is_some(), "only a bound claim grows");
        if is_fixed {
            self.objects
                .responses
                .rejected_expansion
                .insert(member, rejected);
            return Ok(());
        }
        (volume.version, volume.requested_bytes) = (fresh, bytes);
        Ok(())
    }

    pub(super) fn hand_volume(&mut self, from: MemberId, to: MemberId, version: &str) -> Outcome {
        let fresh = self.fresh("v");
        let has_pod = self.objects.pod_of(from).is_some();
        let has_volume = self.objects.volume_of(to).is_some();
        let volume = self.volume_entry(from).ok_or(Rejected("no volume"))?;
        guarded(&volume.version, version)?;
        assert!(!has_pod, "{from} still has a pod");
        assert!(!has_volume, "{to} has a volume");
        (volume.version, volume.member) = (fresh, to);
        Ok(())
    }
}
