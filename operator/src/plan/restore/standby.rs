//! A standby: a restore whose member follows the bucket, and stays in the step `Fill` until it is promoted.
//!
//! The member runs the protocol. The operator only passes the promotion on, and keeps a pod and a volume for it. Nothing
//! on that volume is irreplaceable, so unlike a voter's it is recreated when it is lost.

use crds::job::RestoreTarget;
use crds::standby::{FollowSource, Promote, StandbyStatus};
use crds::{MemberId, Reason, duration};

use crate::actions::{MemberAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::loss;
use crate::plan::reports::{no, yes};
use crate::plan::waiting::Waiting;
use crate::world::standby::{Blocker, StandbyReport};
use crate::world::{Lifecycle, PodProblem, Restore, RestoreProgress, default_access};

/// Copies the request to status. A promotion is never taken back, even if the TaskStoreRestore is recreated without it.
pub fn record_request(draft: &mut Draft<'_>) {
    let Some(Restore::Resolved(request)) = &draft.observed.restore else {
        return;
    };
    let Some(follow) = &request.follow else {
        return;
    };
    let standby = draft
        .plan
        .progress
        .standby
        .get_or_insert_with(|| StandbyStatus {
            follow: follow.clone(),
            applied: None,
        });
    standby.follow.promote = standby.follow.promote.max(follow.promote);
}

/// Removes the operation's deadline, and a volume that the standby cannot reach.
pub fn maintain(draft: &mut Draft<'_>, step: RestoreTarget) {
    // Following never ends by itself, and a switchover waits indefinitely.
    if let Some(operation) = &mut draft.plan.progress.operation {
        operation.deadline = None;
    }
    leave_drained_node(draft, step.new);
}

/// Deletes a volume that pins the standby to an unavailable node, when `spec.replacement` allows it.
fn leave_drained_node(draft: &mut Draft<'_>, member: MemberId) {
    let pod = draft.observed.present_pod(member);
    let pod = pod.filter(|pod| {
        pod.problem
            .as_ref()
            .is_some_and(PodProblem::is_volume_affinity)
    });
    let volume = draft.own_volume(member).filter(|volume| volume.is_in_use());
    if let Some((pod, volume)) = pod.zip(volume) {
        let at = draft.due(member, pod.created);
        draft.wait(Waiting::StandbyPinned(member, at));
        if draft.is_due_at(at) {
            draft.act(VolumeAction::DeleteUnused(volume.seen()));
        }
    }
}

pub fn has_lost_volume(draft: &Draft<'_>, member: MemberId) -> bool {
    let recorded = draft.recorded_volume(member);
    let volume = draft.observed.volume_of(member);
    volume.is_some_and(|volume| volume.lifecycle == Lifecycle::Deleting)
        || (recorded.is_some() && loss::volume(draft.observed, member, recorded).is_some())
}

/// Records the member's progress, and requests the promotion if the member does not know of it.
pub fn follow(draft: &mut Draft<'_>, member: MemberId, report: &StandbyReport) {
    let Some(standby) = &mut draft.plan.progress.standby else {
        return;
    };
    if report.applied.is_some() {
        standby.applied.clone_from(&report.applied);
    }
    let FollowSource {
        promote,
        drain,
        cluster_id,
        namespaces,
        ..
    } = standby.follow.clone();
    let is_rejected = report.blocker.as_ref().is_some_and(|(it, _)| it.is_final());
    if report.requested < promote && !is_rejected {
        draft.act(MemberAction::Promote {
            member,
            promote,
            drain_seconds: duration::seconds(&drain).unwrap_or_default(),
        });
    }
    let locks_out = report.is_primary_open && default_access::is_implicit(draft.cluster);
    let (state, reason, message) = match (&report.blocker, &report.applied) {
        (Some((blocker, problem)), _) => {
            let (reason, remedy) = explain(*blocker);
            let may_force = promote == Promote::Failover
                && report.is_elected
                && matches!(blocker, Blocker::Unreadable | Blocker::BucketUnavailable);
            let force = match may_force {
                true => {
                    "; to give up the log that cannot be read, set source.follow.promote to ForcedFailover"
                }
                false => "",
            };
            no(reason, format!("{problem}; {remedy}{force}"))
        }
        (None, None) => no(Reason::Restoring, "loading the primary's newest backup"),
        (None, Some(_)) if promote == Promote::Never && locks_out => no(
            Reason::PrimaryOpen,
            "the primary admits clients without a token, and this standby would reject them; close the primary, or set \
             spec.defaultAccess of the standby's TaskStoreCluster",
        ),
        (None, Some(_)) if promote == Promote::Never => {
            let part = namespaces.map(|all| format!(" to take over {}", all.join(", ")));
            let part = part.unwrap_or_default();
            yes(
                Reason::Following,
                format!("following cluster {cluster_id}{part}"),
            )
        }
        (None, Some(_)) => yes(Reason::Promoting, promotion(promote, report)),
    };
    if is_rejected {
        let rejection = RestoreProgress::Rejected(message.clone());
        draft.wait(Waiting::Restore(member, Some(rejection)));
    } else if reason != Reason::Following {
        draft.wait(Waiting::Standby(reason, message.clone()));
    }
    draft.plan.takeover = Some((state, reason, message));
}

fn promotion(promote: Promote, report: &StandbyReport) -> String {
    match (report.is_elected, promote, report.failover_wait_seconds) {
        (false, ..) => "catching up with the primary's log before the promotion".into(),
        (true, Promote::Never | Promote::Switchover, _) => {
            "waiting for the primary to drain and seal".into()
        }
        (true, _, 0) => "waiting for the primary's seal".into(),
        (true, _, seconds) => format!("waiting up to {seconds} seconds for the primary's seal"),
    }
}

pub fn explain(blocker: Blocker) -> (Reason, &'static str) {
    match blocker {
        Blocker::ClusterNotFound => (
            Reason::PrimaryNotFound,
            "source.follow.clusterId must be the primary's status.identity.clusterId",
        ),
        Blocker::BucketUnavailable => (
            Reason::DestinationUnavailable,
            "check source.follow.destination and its credentials",
        ),
        Blocker::Unreadable => (
            Reason::LogUnreadable,
            "check the encryption keys, or take a new backup of the primary",
        ),
        Blocker::MemberTooOld => (
            Reason::MemberTooOld,
            "set spec.image of the standby's TaskStoreCluster to the primary's version or later",
        ),
        Blocker::TakeoverNotAllowed => (
            Reason::TakeoverNotAllowed,
            "set spec.backup.allowTakeover on the primary",
        ),
        Blocker::NoWriteAccess => (
            Reason::DestinationRefused,
            "a promotion needs write permission on the primary's bucket",
        ),
        Blocker::Volume => (
            Reason::DiskHighWater,
            "increase spec.storage.size of the standby's TaskStoreCluster, or delete its PVC to get a new one",
        ),
        Blocker::PrimarySilent => (
            Reason::PrimarySilent,
            "if the primary is lost, set source.follow.promote to Failover",
        ),
        Blocker::PrimaryAlive => (Reason::PredecessorAlive, "delete this standby"),
        Blocker::AnotherSuccessor => (
            Reason::AnotherSuccessor,
            "delete this standby, and follow the successor instead",
        ),
        Blocker::NamespaceNotFound => (
            Reason::NamespaceNotFound,
            "compare source.follow.namespaces with the output of `taskstore namespace list` on the primary",
        ),
        Blocker::NamespaceMoved => (
            Reason::NamespaceMoved,
            "delete this standby; the primary's status.namespaces shows what it serves",
        ),
        Blocker::NamespaceDeleted => (
            Reason::NamespaceDeleted,
            "restore the primary's log into a new cluster, with the split's sealIndex as upto.index",
        ),
        Blocker::TooManySplits => (
            Reason::TooManySplits,
            "delete this standby; a standby of the whole store still works",
        ),
    }
}
