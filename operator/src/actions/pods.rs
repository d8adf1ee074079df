//! Actions on the members' pods.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;

use super::info::{Recheck, Row};
use crate::described_enum::described_enum;
use crate::world::{Seen, Start, short};

const UNHARMED: &str = "the member is not voting or serving; deleted by UID";

described_enum! {
    /// Why a pod is deleted.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    PodEnd, is_safe_because -> &'static str {
        Ended => "the pod has already terminated; deleted by UID";
        Hibernated => "spec.hibernated was rechecked and the PVC is kept; deleted by UID";
        /// The pod was started to inspect its volume and has reported.
        Inspected => UNHARMED;
        /// The volume of the member is retired as well.
        Retired => "its member was removed from the committed membership; deleted by UID";
        QuorumLost => "the recovery was acknowledged and the survivors were rechecked; deleted by UID";
        /// The pod was started to rewrite or restore its volume and has finished.
        Rewritten => UNHARMED;
        /// Its volume was dropped during bootstrap, or its restore was cancelled.
        Cancelled => UNHARMED;
        InPlaceRestore =>
            "an in-place restore was requested, the restored data is ready, and the PVC is kept; deleted by UID";
    }
}

described_enum! {
    /// The effect of a pod change on the quorum.
    #[derive(Clone, Debug, PartialEq, Eq)]
    Cost, is_safe_because -> &'static str {
        /// The member does not run, or it does not vote.
        Nothing => "no voter goes down, and the change is rejected if the pod has changed";
        /// One of these voters goes down.
        Vote { of: BTreeSet<MemberId> } =>
            "all other voters are running, the PDB blocks evictions, and the change is rejected if the pod has \
             changed";
    }
}

impl Cost {
    /// A single voter has no PDB and no peers to check.
    fn recheck(&self, pod: &Seen) -> Option<Recheck> {
        match self {
            Self::Vote { of } if of.len() > 1 => Some(Recheck::Spared(pod.member, of.clone())),
            Self::Vote { .. } | Self::Nothing => None,
        }
    }
}

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    PodAction, row -> Row {
        Create { member: MemberId, volume_uid: String, start: Start, is_voter: bool } => {
            let role = if *is_voter { "voter" } else { "non-voter" };
            let source = match start {
                Start::Rewrite { from } => Some(*from),
                Start::RewriteAny => Some(*member),
                Start::Serve | Start::Inspect | Start::Restore => None,
            };
            Row::new("CreatePod", format!("create pod of {} ({start:?}, {role})", short(*member)),
                "its PVC was rechecked: same UID, not retired").heals().may_wait()
                .after([Recheck::Volume(*member, volume_uid.clone())])
                .after(source.map(|source| Recheck::EarlierPodsGone { source, new: *member }))
        };

        MarkVoter(pod: Seen) => Row::new("MarkVoter", format!("label {} as voter", short(pod.member)),
            "counting one more pod only makes the PDB stricter");

        Delete(pod: Seen, why: PodEnd) => Row::new("DeletePod",
            format!("delete pod of {} ({why:?})", short(pod.member)), why.is_safe_because()).heals();

        /// Changes the image in place. Only the member's container restarts.
        SetImage {
            pod: Seen,
            image: String,
            /// ID of the container that will be replaced.
            replaces: Option<String>,
            cost: Cost
        } => Row::new("SetImage", format!("set image of {} to {image}", short(pod.member)), cost.is_safe_because())
            .heals().may_wait().after(cost.recheck(pod));

        /// Changes the images of app containers in place. The member keeps running.
        SetAppImages {
            pod: Seen,
            /// Images by container.
            images: BTreeMap<String, String>,
            /// IDs of the containers that will be replaced.
            replaces: Vec<String>
        } => {
            let images = images.iter().map(|(container, image)| format!("{container} to {image}"));
            let images = images.collect::<Vec<_>>().join(", ");
            Row::new("SetAppImages", format!("set app images of {}: {images}", short(pod.member)),
                "the member keeps running, and the change is rejected if the pod has changed").heals().may_wait()
        };

        /// Deletes an outdated pod, which is then recreated for the same member and volume.
        Renew(pod: Seen, cost: Cost) => Row::new("RenewPod",
            format!("delete pod of {} (Outdated)", short(pod.member)), cost.is_safe_because())
            .heals().may_wait().after(cost.recheck(pod));
    }
}
