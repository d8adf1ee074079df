//! Actions on the members' PVCs.

use crds::MemberId;

use super::info::{Recheck, Row};
use crate::described_enum::described_enum;
use crate::world::{Seen, short};

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    VolumeAction, row -> Row {
        Create(member: MemberId) => Row::new("CreateVolume", format!("create PVC of {}", short(*member)),
            "its member never had a volume and has not joined yet").heals().may_wait();

        MarkFormatted(volume: Seen) => Row::new("MarkFormatted",
            format!("mark PVC of {} formatted", short(volume.member)),
            "the member reported that it formatted this volume");

        /// With `kept_for`, the first member of a new store, the PVC is retained whatever the spec says.
        Retire(volume: Seen, kept_for: Option<MemberId>) => Row::new("RetireVolume",
            format!("retire PVC of {}", short(volume.member)),
            "its member is not part of the committed membership or of an operation")
            .after(kept_for.map(|new| Recheck::EarlierPodsGone { source: new, new }));

        Delete(volume: Seen) => Row::new("DeleteVolume", format!("delete PVC of {}", short(volume.member)),
            "it was never used, or it is retired, its pod is gone and spec.storage.whenScaled is Delete");

        /// Deletes a founder's unbound or empty PVC before initialization.
        GiveUp(volume: Seen) => Row::new("GiveUpVolume", format!("delete unused PVC of {}", short(volume.member)),
            "the store is not initialized yet, and the delete is rejected if the PVC has changed");

        /// `size` is a Kubernetes quantity. A rejection is remembered.
        Grow(volume: Seen, size: String) => Row::new("GrowVolume",
            format!("expand PVC of {} to {size}", short(volume.member)),
            "volumes expand online, and the patch is conditional on the resourceVersion").heals();

        /// Labels a PVC from `spec.recovery.fromClaims` as this member's, so that the member can inspect it.
        Take { claim: String, member: MemberId } => Row::new("TakeVolume",
            format!("adopt PVC {claim} for {}", short(*member)),
            "spec.recovery.fromClaims lists it and no other cluster uses it; the patch is conditional on the \
             resourceVersion").heals();

        /// Relabels the PVC of a former member for a member of a new incarnation.
        Hand(volume: Seen, to: MemberId) => Row::new("HandVolume",
            format!("reassign PVC of {} to {}", short(volume.member), short(*to)),
            "no pod of the previous incarnation uses it, and the patch is conditional on the resourceVersion")
            .after([Recheck::EarlierPodsGone { source: volume.member, new: *to }]);
    }
}
