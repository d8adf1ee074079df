//! Actions on the members' volumes.

use crds::MemberId;

use super::row::{Recheck, Row};
use crate::rows::rows;
use crate::world::{Seen, short};

rows! {
    #[derive(Clone, Debug, PartialEq)]
    VolumeAction, row -> Row {
        Create(member: MemberId) => Row::new("CreateVolume", format!("create volume of {}", short(*member)),
            "its member never had a volume and is in no configuration").heals().may_wait();

        MarkFormatted(volume: Seen) => Row::new("MarkFormatted",
            format!("mark volume of {} formatted", short(volume.member)),
            "the member reported the stamp of this very volume");

        /// Sets a volume aside for good. If `kept_for` names the first member of a new store, the volume is kept
        /// whatever the spec says.
        Retire(volume: Seen, kept_for: Option<MemberId>) => Row::new("RetireVolume",
            format!("retire volume of {}", short(volume.member)),
            "its member is in no committed configuration and in no operation")
            .after(kept_for.map(|new| Recheck::EarlierPodsGone { source: new, new }));

        Delete(volume: Seen) => Row::new("DeleteVolume", format!("delete volume of {}", short(volume.member)),
            "it is retired, its pod is gone, and the spec says Delete; or it was never a part of the store");

        /// Deletes the claim of a founder before the store begins. No volume is bound to it, or an empty one.
        GiveUp(volume: Seen) => Row::new("GiveUpVolume", format!("give up volume of {}", short(volume.member)),
            "the store has not begun, and the delete is refused when the claim has changed");

        /// Asks for a larger volume, given as a quantity. A refusal is remembered.
        Grow(volume: Seen, size: String) => Row::new("GrowVolume",
            format!("grow volume of {} to {size}", short(volume.member)),
            "a volume grows under a running member, and the patch tests the resourceVersion").heals();

        /// Labels a claim that the user has named as the volume of this member. The member only inspects it.
        Take { claim: String, member: MemberId } => Row::new("TakeVolume",
            format!("take claim {claim} as volume of {}", short(*member)),
            "the user has named the claim, and no other cluster uses it; the patch tests the resourceVersion").heals();

        /// Gives the volume of a member that is no more to a member of a new incarnation.
        Hand(volume: Seen, to: MemberId) => Row::new("HandVolume",
            format!("hand volume of {} to {}", short(volume.member), short(*to)),
            "no pod of the earlier incarnation is left on it, and the patch tests the resourceVersion")
            .after([Recheck::EarlierPodsGone { source: volume.member, new: *to }]);
    }
}
