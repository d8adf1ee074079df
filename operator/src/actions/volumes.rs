//! Actions on the members' PVCs.

use crds::MemberId;

use super::info::{ActionInfo, Recheck};
use crate::described_enum::described_enum;
use crate::world::VersionedRef;

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    VolumeAction, info(names) -> ActionInfo {
        Create(member: MemberId) => ActionInfo::new("CreateVolume", format!("create PVC of {}", names.of(*member)),
            "its member never had a volume and has not joined yet").heals().optional();

        MarkFormatted(volume: VersionedRef) => ActionInfo::new("MarkFormatted",
            format!("mark PVC of {} formatted", names.of(volume.member)),
            "the member reported that it formatted this volume").log_only();

        /// With `kept_for`, the first member of a new store, the PVC is retained whatever the spec says.
        Retire(volume: VersionedRef, kept_for: Option<MemberId>) => ActionInfo::new("RetireVolume",
            format!("retire PVC of {}", names.of(volume.member)),
            "its member is not part of the committed membership or of an operation")
            .recheck_first(kept_for.map(|new| Recheck::EarlierPodsGone { source: new, new }));

        Delete(volume: VersionedRef) => ActionInfo::new("DeleteVolume", format!("delete PVC of {}", names.of(volume.member)),
            "it was never used, or it is retired, its pod is gone and spec.storage.whenScaled is Delete");

        /// Deletes a founder's unbound or empty PVC, or that of a standby, before the store has started.
        DeleteUnused(volume: VersionedRef) => ActionInfo::new("GiveUpVolume", format!("delete unused PVC of {}", names.of(volume.member)),
            "the store is not initialized yet, and the delete is rejected if the PVC has changed");

        /// `size` is a Kubernetes quantity. A rejection is remembered.
        Expand(volume: VersionedRef, size: String) => ActionInfo::new("GrowVolume",
            format!("expand PVC of {} to {size}", names.of(volume.member)),
            "volumes expand online, and the patch is conditional on the resourceVersion").heals()
            .note(format!("request {size} for the PVC of {}", names.of(volume.member)));

        /// Records the memory limit that autoscaling has given the member, or that it has none.
        SetMemoryLimit(volume: VersionedRef, bytes: Option<u64>) => ActionInfo::new("SetMemoryLimit",
            format!("record the memory limit on PVC of {}", names.of(volume.member)),
            "only an annotation changes, and the patch is conditional on the resourceVersion").optional().log_only();

        /// Applies `spec.storage.labels` and `spec.storage.annotations`.
        SetMetadata { claim: String, version: String } => ActionInfo::new("SetVolumeMetadata",
            format!("update labels and annotations of PVC {claim}"),
            "only keys from the spec change, and the patch is conditional on the resourceVersion").optional();

        /// Labels a PVC from `spec.recovery.fromClaims` as this member's, so that the member can inspect it.
        Take { claim: String, member: MemberId } => ActionInfo::new("TakeVolume",
            format!("adopt PVC {claim} for {}", names.of(*member)),
            "spec.recovery.fromClaims lists it and no other cluster uses it; the patch is conditional on the \
             resourceVersion").heals();

        /// Relabels the PVC of a former member for a member of a new incarnation.
        Reassign(volume: VersionedRef, to: MemberId) => ActionInfo::new("HandVolume",
            format!("reassign PVC of {} to {}", names.of(volume.member), names.of(*to)),
            "no pod of the previous incarnation uses it, and the patch is conditional on the resourceVersion")
            .recheck_first([Recheck::EarlierPodsGone { source: volume.member, new: *to }]);
    }
}
