//! Actions on the members' pods.

use std::collections::{BTreeMap, BTreeSet};

use crds::{MemberId, quantity};

use super::info::{ActionInfo, Recheck};
use crate::described_enum::described_enum;
use crate::world::sizes::Memory;
use crate::world::{StartMode, VersionedRef};

const NOT_SERVING: &str = "the member is not voting or serving; deleted by UID";

described_enum! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    DeleteReason, safety -> &'static str {
        Ended => "the pod has already terminated; deleted by UID";
        Hibernated => "spec.hibernated was rechecked and the PVC is kept; deleted by UID";
        /// The pod was started to inspect its volume and has reported.
        Inspected => NOT_SERVING;
        /// The volume of the member is retired as well.
        Retired => "its member was removed from the committed membership; deleted by UID";
        QuorumLost => "the recovery was acknowledged and the survivors were rechecked; deleted by UID";
        /// The pod was started to rewrite or restore its volume and has finished.
        Rewritten => NOT_SERVING;
        /// The pod rewrites its volume with another `spec.recovery.stopBefore`.
        StopChanged => NOT_SERVING;
        /// Its volume was dropped during bootstrap, or its restore was cancelled.
        Cancelled => NOT_SERVING;
        /// A backup tool restored the pod.
        Restored => "spec.recovery.fromClaims was rechecked and the PVC is kept; deleted by UID";
        InPlaceRestore =>
            "an in-place restore was requested, the restored data is ready, and the PVC is kept; deleted by UID";
    }
}

impl DeleteReason {
    fn cause(self) -> &'static str {
        match self {
            Self::Ended => "it has terminated",
            Self::Hibernated => "spec.hibernated is set",
            Self::Inspected => "its volume was inspected",
            Self::Retired => "its member was removed",
            Self::QuorumLost | Self::Restored => "the store is being recovered",
            Self::Rewritten => "its volume is ready to serve",
            Self::StopChanged => "spec.recovery.stopBefore has changed",
            Self::Cancelled => "it is no longer needed",
            Self::InPlaceRestore => "the store is being restored",
        }
    }
}

described_enum! {
    /// The effect of a pod change on the quorum.
    #[derive(Clone, Debug, PartialEq, Eq)]
    Impact, safety -> &'static str {
        /// The member does not run, or it does not vote.
        Nothing => "no voter goes down, and the change is rejected if the pod has changed";
        /// One of these voters goes down.
        Vote { of: BTreeSet<MemberId> } =>
            "all other voters are running, the PDB blocks evictions, and the change is rejected if the pod has \
             changed";
    }
}

impl Impact {
    /// A single voter has no PDB and no peers to check.
    fn recheck(&self, pod: &VersionedRef) -> Option<Recheck> {
        match self {
            Self::Vote { of } if of.len() > 1 => Some(Recheck::VoterDown(pod.member, of.clone())),
            Self::Vote { .. } | Self::Nothing => None,
        }
    }
}

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    PodAction, info(names) -> ActionInfo {
        Create { member: MemberId, volume_uid: String, start: StartMode, is_voter: bool } => {
            let role = if *is_voter { "voter" } else { "non-voter" };
            let source = match start {
                StartMode::Rewrite { from } => Some(*from),
                StartMode::RewriteAny => Some(*member),
                StartMode::Serve | StartMode::Inspect | StartMode::Restore => None,
            };
            let purpose = match start {
                StartMode::Serve => "",
                StartMode::Inspect => " to inspect its volume",
                StartMode::Restore => " to restore a backup",
                StartMode::Rewrite { .. } | StartMode::RewriteAny => " to recover its volume",
            };
            ActionInfo::new("CreatePod", format!("create pod of {} ({start:?}, {role})", names.of(*member)),
                "its PVC was rechecked: same UID, not retired").heals().optional()
                .note(format!("create pod {}{purpose}", names.of(*member)))
                .recheck_first([Recheck::Volume(*member, volume_uid.clone())])
                .recheck_first(source.map(|source| Recheck::EarlierPodsGone { source, new: *member }))
        };

        MarkVoter(pod: VersionedRef) => ActionInfo::new("MarkVoter", format!("label {} as voter", names.of(pod.member)),
            "counting one more pod only makes the PDB stricter").log_only();

        Delete(pod: VersionedRef, why: DeleteReason) => ActionInfo::new("DeletePod",
            format!("delete pod of {} ({why:?})", names.of(pod.member)), why.safety()).heals()
            .note(format!("delete pod {}: {}", names.of(pod.member), why.cause()));

        /// Changes the image in place. Only the member's container restarts.
        SetImage {
            pod: VersionedRef,
            image: String,
            /// ID of the container that will be replaced.
            replaces: Option<String>,
            impact: Impact
        } => ActionInfo::new("SetImage", format!("set image of {} to {image}", names.of(pod.member)), impact.safety())
            .heals().optional().recheck_first(impact.recheck(pod));

        /// Changes the images of app containers in place. The member keeps running.
        SetAppImages {
            pod: VersionedRef,
            images: BTreeMap<String, String>,
            /// IDs of the containers that will be replaced.
            replaces: Vec<String>
        } => {
            let images = images.iter().map(|(container, image)| format!("{container} to {image}"));
            let images = images.collect::<Vec<_>>().join(", ");
            ActionInfo::new("SetAppImages", format!("set app images of {}: {images}", names.of(pod.member)),
                "the member keeps running, and the change is rejected if the pod has changed").heals().optional()
        };

        /// Raises the memory of the member's container in place. A rejection is remembered.
        Resize(pod: VersionedRef, memory: Memory) => ActionInfo::new("ResizePod",
            format!("resize memory of {} to {}", names.of(pod.member), memory.limit.0),
            "the member keeps running, and the change is rejected if the pod has changed");

        /// Updates the hash of a pod that was resized.
        MarkResized(pod: VersionedRef, memory: Memory) => ActionInfo::new("MarkResized",
            format!("mark pod of {} resized", names.of(pod.member)),
            "its container has the new memory, and the change is rejected if the pod has changed").optional().log_only();

        SetVolumeSize(pod: VersionedRef, bytes: u64) => ActionInfo::new("SetVolumeSize",
            format!("tell {} the size of its volume, {}", names.of(pod.member), quantity::of_bytes(*bytes).0),
            "the member keeps running, and the change is rejected if the pod has changed").optional().log_only();

        /// Deletes an outdated pod, which is then recreated for the same member and volume.
        Renew(pod: VersionedRef, impact: Impact) => ActionInfo::new("RenewPod",
            format!("delete pod of {} (Outdated)", names.of(pod.member)), impact.safety())
            .note(format!("delete pod {} to recreate it from the current spec", names.of(pod.member)))
            .heals().optional().recheck_first(impact.recheck(pod));
    }
}
