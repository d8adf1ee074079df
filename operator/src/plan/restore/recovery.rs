//! Recovers a predecessor, with a standby that takes over once the predecessor has proved to be silent.

use crds::predecessor::ChosenPredecessor;
use crds::standby::{FollowSource, Promote, StandbyStatus};
use crds::{BackupPolicy, MemberId, Reason};
use jiff::SignedDuration;

use super::{first_member, standby};
use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::standby::{Blocker, StandbyReport};
use crate::world::{StartMode, rfc3339};

/// `first` has searched the bucket, and passes its volume on to the standby.
pub fn begin(
    draft: &mut Draft<'_>,
    policy: &BackupPolicy,
    cluster_id: &str,
    first: MemberId,
    predecessor: &str,
) {
    let follow = FollowSource {
        destination: policy.destination.clone(),
        cluster_id: predecessor.to_owned(),
        namespaces: None,
        // `MemberAction::Recover` promotes the member instead.
        promote: Promote::Never,
        drain: "0s".into(),
    };
    draft.plan.progress.standby = Some(StandbyStatus {
        follow,
        applied: None,
    });
    draft.plan.progress.predecessor = Some(ChosenPredecessor {
        cluster_id: predecessor.to_owned(),
        alive: false,
        awaits_backup: true,
    });
    // After a lost status, the member may be the standby already.
    let (pod, report) = (
        draft.observed.pod_of(first),
        draft.observed.report_of(first),
    );
    let is_standby = pod.is_some_and(|it| it.start == StartMode::Restore)
        || report.is_some_and(|it| it.initialized);
    match is_standby {
        true => first_member::record(draft, cluster_id, first, None),
        false => first_member::record(
            draft,
            cluster_id,
            draft.next_member(first.incarnation()),
            Some(first),
        ),
    }
}

/// Passes corrected credentials and keys on to the standby.
pub fn update_destination(draft: &mut Draft<'_>) {
    let progress = &mut draft.plan.progress;
    if let Some((standby, policy)) = progress
        .standby
        .as_mut()
        .zip(draft.cluster.spec.backup.as_ref())
        && progress.predecessor.is_some()
        && policy
            .destination
            .has_same_location(&standby.follow.destination)
    {
        standby.follow.destination = policy.destination.clone();
    }
}

/// Returns true if the predecessor was seen alive. That is final: otherwise a forgotten manifest would take over during
/// the predecessor's next bucket outage.
pub fn is_abandoned(draft: &mut Draft<'_>) -> bool {
    let alive = draft.recorded.predecessor.as_ref().filter(|it| it.alive);
    if let Some(predecessor) = alive {
        draft.wait(Waiting::PredecessorAlive(predecessor.cluster_id.clone()));
    }
    alive.is_some()
}

pub fn follow(draft: &mut Draft<'_>, member: MemberId, report: &StandbyReport) {
    let Some(predecessor) = &mut draft.plan.progress.predecessor else {
        return;
    };
    let id = predecessor.cluster_id.clone();
    let (reason, message) = match &report.blocker {
        Some((Blocker::PrimaryAlive, _)) => {
            predecessor.alive = true;
            return draft.wait(Waiting::PredecessorAlive(id));
        }
        Some((Blocker::AnotherSuccessor, problem)) => {
            let message = format!(
                "cannot recover cluster {id}: {problem}; use that store, or if it is lost too, delete this cluster and \
                 create a TaskStoreRestore"
            );
            return draft.wait(Waiting::Standby(Reason::AnotherSuccessor, message));
        }
        Some((Blocker::Unreadable, problem)) => (
            Reason::LogUnreadable,
            format!(
                "cannot recover cluster {id}: {problem}; bring back that object or its key, or delete this cluster and \
                 create a TaskStoreRestore with an earlier target"
            ),
        ),
        // The member needs the permission only until it gets the request.
        Some((blocker, problem)) if *blocker != Blocker::TakeoverNotAllowed => (
            standby::explain(*blocker).0,
            format!("retrying to recover cluster {id}: {problem}"),
        ),
        _ if report.is_elected => (Reason::Restoring, format!("taking over from cluster {id}")),
        _ => {
            // The member counts from its first poll of the bucket, and does not report when that was.
            let began = draft.operation().map_or(draft.now, |it| it.started_at.0);
            let message = format!(
                "loading cluster {id}, which must write nothing for two minutes, until {} at the earliest",
                rfc3339(began + SignedDuration::from_mins(2))
            );
            (Reason::Restoring, message)
        }
    };
    if report.requested < Promote::Failover {
        draft.act(MemberAction::Recover(member));
    }
    draft.wait(Waiting::Standby(reason, message));
}
