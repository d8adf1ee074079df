//! Member volumes, as observed through their PVCs.

use crds::template::TemplateMetadata;
use crds::{MemberId, TaskStoreCluster};
use jiff::Timestamp;

use super::object::{Lifecycle, Owner, VersionedRef};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeState {
    /// No identity was written to the volume, so its member has never joined.
    Unformatted,
    Formatted,
    /// The member was removed permanently.
    Retired,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub cluster_id: String,
    pub member: MemberId,
    pub state: VolumeState,
    /// Whether the data is kept even if the spec asks to delete retired volumes.
    pub is_kept: bool,
    /// This PVC, by UID, was adopted through `spec.recovery.fromClaims`.
    pub is_taken: bool,
    /// Whether the member may be moved to another zone.
    pub may_change_zone: bool,
    /// The labels and annotations that came from `spec.storage`.
    pub from_spec: TemplateMetadata,
    pub owner: Owner,
    pub lifecycle: Lifecycle,
    /// The immutable storage settings that the PVC was created with; see `pvc::settings`. `None` if an older
    /// operator created it.
    pub settings: Option<String>,
    /// The PVC's storage class, which is the default one if it requested none.
    pub class: Option<String>,
    pub requested_bytes: u64,
    /// `None` until the PVC is bound.
    pub capacity_bytes: Option<u64>,
    pub expansion: ExpansionStatus,
    /// The memory limit that autoscaling has given the member, in bytes.
    pub memory_limit: Option<u64>,
}

/// What the storage driver and the kubelet say about an unfinished expansion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpansionStatus {
    pub since: Option<Timestamp>,
    pub message: Option<String>,
    pub is_infeasible: bool,
}

impl Volume {
    /// The part of the request that the volume has reached. A provisioner may round the capacity up.
    pub fn reached_bytes(&self) -> Option<u64> {
        Some(self.capacity_bytes?.min(self.requested_bytes))
    }

    pub fn is_in_use(&self) -> bool {
        self.lifecycle == Lifecycle::Present && self.state != VolumeState::Retired
    }

    /// Returns the storage class that the spec named when the PVC was created.
    pub fn requested_class(&self) -> Option<&str> {
        let class = self.settings.as_ref()?.split(' ').next();
        class.filter(|class| !class.is_empty())
    }

    pub fn seen(&self) -> VersionedRef {
        let (uid, version) = (self.uid.clone(), self.version.clone());
        VersionedRef {
            member: self.member,
            uid,
            version,
        }
    }
}

/// Describes how to recover from these PVCs if `spec.recovery.fromClaims` cannot be set on the existing object.
pub fn recreate_from(cluster: &TaskStoreCluster, claims: &[String]) -> String {
    let without = match cluster.spec.restored_by {
        Some(_) => " and without spec.restoredBy",
        None => "",
    };
    format!(
        "make sure that spec.storage.whenDeleted is Retain, delete this TaskStoreCluster, and create it again with \
         spec.recovery.fromClaims set to [{}]{without}",
        claims.join(", ")
    )
}
