//! Models volumes that come back under new PVCs, and how the operator adopts them.

use crds::MemberId;
use crds::destination::Lineage;
use operator::world::{Owner, VolumeState};

use super::World;
use super::effects::{Outcome, Rejected};

impl World {
    /// Deletes the cluster, and makes new PVCs around all of its volumes. Returns their names. A backup tool copies the
    /// labels of PVCs, and a user leaves them out.
    pub fn come_back(&mut self, has_labels: bool) -> Vec<String> {
        self.delete_cluster();
        self.run();
        let volumes = std::mem::take(&mut self.objects.volumes);
        let names = volumes.keys().cloned().collect();
        for (name, mut volume) in volumes {
            let disk = self.disks.remove(&volume.uid);
            (volume.uid, volume.version) = (self.fresh("uid"), self.fresh("v"));
            (volume.is_taken, volume.owner) = (false, Owner::Nobody);
            self.disks
                .insert(volume.uid.clone(), disk.expect("it has a disk"));
            self.stamp_elsewhere(&volume.uid, &volume.cluster_id);
            match has_labels {
                true => self.objects.volumes.insert(name, volume),
                false => self.unlabelled.insert(name, volume),
            };
        }
        names
    }

    /// Makes the member on this volume find that the volume belongs to this other store.
    fn stamp_elsewhere(&mut self, volume_uid: &str, cluster_id: &str) {
        let disk = self.disks.get_mut(volume_uid).expect("it has a disk");
        if let Some(member) = disk.member {
            disk.came_back_from.get_or_insert(Lineage {
                cluster_id: cluster_id.to_owned(),
                incarnation: member.incarnation(),
            });
        }
    }

    pub(super) fn take_volume(&mut self, claim: &str, member: MemberId) -> Outcome {
        assert!(self.objects.pods.is_empty(), "a pod uses the volume");
        let unlabelled = self.unlabelled.remove(claim);
        let known = unlabelled.or_else(|| self.objects.volumes.remove(claim));
        let mut volume = known.ok_or(Rejected("no such claim"))?;
        self.stamp_elsewhere(&volume.uid, &volume.cluster_id);
        volume.version = self.fresh("v");
        volume.cluster_id = self.uid();
        volume.member = member;
        volume.state = VolumeState::Formatted;
        (volume.is_taken, volume.is_kept) = (true, false);
        self.objects.volumes.insert(volume.name.clone(), volume);
        Ok(())
    }
}
