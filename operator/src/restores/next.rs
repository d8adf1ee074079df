//! Computes the next status and step of a TaskStoreRestore, as a pure function.
//!
//! ```text
//! Pending ─▶ source recorded ─▶ cluster created ─▶ Restoring ─▶ Starting ─▶ Completed
//!    └──────────────┴─────────────────┴───────────────┴────────────┴──────▶ Failed
//! ```
//!
//! A standby passes through Following and Promoting before Starting.
//!
//! An in-place restore creates nothing. Once its source is recorded, the cluster's reconcile takes over.
//!
//! The source is recorded before the cluster is created, and the cluster's UID before any progress, so that another
//! operator can resume after any step.

use crds::backup::BackupPhase;
use crds::conditions::{get, insert, is_true, remove, truncate_message};
use crds::names::label;
use crds::restore::{BucketSource, RestorePhase};
use crds::standby::{Promote, StandbyStatus};
use crds::status::Restored;
use crds::validate::restore::violations;
use crds::{
    ConditionType, Reason, TaskStoreBackup, TaskStoreCluster, TaskStoreRestore,
    TaskStoreRestoreStatus, Violation,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::ResourceExt;

use crate::world::recorded;

/// The objects that the restore's spec refers to, if they exist.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub cluster: Option<TaskStoreCluster>,
    pub backup: Option<TaskStoreBackup>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Next {
    pub status: TaskStoreRestoreStatus,
    /// Whether the cluster must be created now. `status` does not assume that this succeeds.
    pub makes_cluster: bool,
    /// Whether to poll, because no watch reports the awaited change.
    pub polls: bool,
}

pub fn next(restore: &TaskStoreRestore, found: &Found, now: Timestamp) -> Next {
    let mut next = Next {
        status: restore.status.clone().unwrap_or_default(),
        makes_cluster: false,
        polls: false,
    };
    if !next.status.phase.is_final()
        && let Err(error) = advance(restore, found, now, &mut next)
    {
        fail(&mut next.status, now, error.to_string());
    }
    next
}

#[derive(Debug, thiserror::Error)]
enum RestoreError {
    #[error("{}", .0.message)]
    InvalidSpec(Violation),
    #[error("TaskStoreCluster {0} already exists")]
    ClusterExists(String),
    #[error("TaskStoreCluster {0} not found, so it cannot be restored in place")]
    ClusterNotFound(String),
    #[error("TaskStoreCluster {0} was deleted before the restore completed")]
    ClusterDeleted(String),
    #[error("TaskStoreBackup {0} failed")]
    BackupFailed(String),
    /// The message of the cluster's Progressing condition.
    #[error("{0}")]
    Rejected(String),
}

type Outcome = Result<(), RestoreError>;

fn advance(restore: &TaskStoreRestore, found: &Found, now: Timestamp, next: &mut Next) -> Outcome {
    if let Some(broken) = violations(&restore.spec, None).into_iter().next() {
        return Err(RestoreError::InvalidSpec(broken));
    }
    if restore.spec.cluster.in_place.is_some() {
        return in_place(restore, found, next);
    }
    let (name, own) = (&restore.spec.cluster.name, found.cluster.as_ref());
    let is_recorded =
        |it: &TaskStoreCluster| it.uid().is_some() && it.uid() == next.status.cluster_uid;
    let own = own.filter(|it| {
        is_recorded(it) || is_made_by(restore, it) || was_requested_earlier(restore, it)
    });
    let is_resolved = next.status.source.is_some() || restore.spec.source.follow.is_some();
    match (is_resolved, &next.status.cluster_uid, own) {
        (_, None, None) if found.cluster.is_some() => {
            return Err(RestoreError::ClusterExists(name.clone()));
        }
        (_, Some(uid), Some(cluster)) if cluster.uid().as_ref() == Some(uid) => {
            // A tool that replaces the cluster removes the label that the watch selects.
            next.polls = !cluster.labels().contains_key(label::RESTORE_UID);
            follow(cluster, now, &mut next.status)?;
        }
        (_, Some(_), _) => return Err(RestoreError::ClusterDeleted(name.clone())),
        // An earlier TaskStoreRestore with this name did the work. Its completion time was not recorded.
        (_, None, Some(it)) if !is_made_by(restore, it) && restored(it).is_some() => {
            next.status.cluster_uid = it.uid();
            follow(it, now, &mut next.status)?;
            next.status.completed_at = None;
        }
        (false, None, _) => resolve(restore, found, next)?,
        (true, None, None) => next.makes_cluster = true,
        (true, None, Some(cluster)) => {
            next.status.cluster_uid = cluster.uid();
            next.status.started_at = Some(Time(now));
            next.status.phase = RestorePhase::Restoring;
        }
    }
    Ok(())
}

fn in_place(restore: &TaskStoreRestore, found: &Found, next: &mut Next) -> Outcome {
    let name = &restore.spec.cluster.name;
    let known = next.status.cluster_uid.clone();
    let is_original = |cluster: &&TaskStoreCluster| known.is_none() || cluster.uid() == known;
    let Some(cluster) = found.cluster.as_ref().filter(is_original) else {
        return Err(match known {
            None => RestoreError::ClusterNotFound(name.clone()),
            Some(_) => RestoreError::ClusterDeleted(name.clone()),
        });
    };
    next.status.cluster_uid = cluster.uid();
    if next.status.source.is_none() {
        resolve(restore, found, next)?;
    }
    // No watch reports the deletion of this cluster, so it is polled.
    next.polls = true;
    // A paused or invalid cluster does not update this restore, so report the wait here. An invalid cluster with an
    // accepted spec to fall back on is still reconciled, which shows in its Quorate condition.
    let is_rejected = |kind| {
        let reported = get(&recorded(cluster).conditions, kind);
        reported.map(|reported| reported.reason == Reason::InvalidSpec.as_str())
    };
    let is_invalid = is_rejected(ConditionType::Progressing) == Some(true)
        && is_rejected(ConditionType::Quorate) != Some(false);
    let field = match (cluster.spec.paused, is_invalid) {
        (true, _) => "the cluster is unpaused (spec.paused)",
        (false, true) => "the cluster's spec is fixed",
        (false, false) => return Ok(()),
    };
    next.status.message = Some(format!("waiting until {field}"));
    Ok(())
}

/// Compares UIDs, to distinguish this restore from an earlier one with the same name.
fn is_made_by(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> bool {
    let maker = cluster.labels().get(label::RESTORE_UID);
    maker.is_some() && maker == restore.metadata.uid.as_ref()
}

/// Whether an earlier TaskStoreRestore with this name created the cluster, for the same data as far as is known.
fn was_requested_earlier(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> bool {
    cluster.labels().contains_key(label::RESTORE_UID)
        && cluster.spec.restored_by == restore.metadata.name
        && restored(cluster).is_none_or(|restored| restore.spec.is_satisfied_by(restored))
        && recorded(cluster).standby.as_ref().is_none_or(|standby| {
            let follow = restore.spec.source.follow.as_ref();
            follow.is_some_and(|follow| follow.takes_same_data(&standby.follow))
        })
}

fn restored(cluster: &TaskStoreCluster) -> Option<&Restored> {
    cluster.status.as_ref()?.restored.as_ref()
}

fn resolve(restore: &TaskStoreRestore, found: &Found, next: &mut Next) -> Outcome {
    let source = &restore.spec.source;
    if let Some(bucket) = &source.bucket {
        next.status.source = Some(bucket.clone());
        return Ok(());
    }
    let name = source.backup.clone().unwrap_or_default();
    let status = found.backup.as_ref().and_then(|it| it.status.clone());
    let status = status.unwrap_or_default();
    match (status.phase, status.destination, status.lineage) {
        (BackupPhase::Completed, Some(destination), Some(lineage)) => {
            next.status.source = Some(BucketSource {
                destination,
                lineage,
                backup: Some(name),
            });
            next.status.message = None;
        }
        (BackupPhase::Failed, ..) => return Err(RestoreError::BackupFailed(name)),
        _ => {
            let what = found.backup.as_ref().map_or("be created", |_| "complete");
            let message = format!("waiting for TaskStoreBackup {name} to {what}");
            next.status.message = Some(message);
            next.polls = true;
        }
    }
    Ok(())
}

/// Copies the cluster's progress, with its own message, into the restore's status.
fn follow(
    cluster: &TaskStoreCluster,
    now: Timestamp,
    status: &mut TaskStoreRestoreStatus,
) -> Outcome {
    let Some(theirs) = &cluster.status else {
        return Ok(());
    };
    status.restored.clone_from(&theirs.restored);
    status.standby = theirs.standby.as_ref().and_then(|it| it.applied.clone());
    for kind in [ConditionType::TakeoverReady, ConditionType::Unprotected] {
        // After the promotion, the cluster's TakeoverReady condition is about its own standby.
        let is_relevant = kind == ConditionType::Unprotected || theirs.standby.is_some();
        remove(&mut status.conditions, kind);
        if let Some(condition) = get(&theirs.conditions, kind).filter(|_| is_relevant) {
            // The generation is the cluster's, and `kubectl wait` would compare it with the restore's.
            let copy = Condition {
                observed_generation: None,
                ..condition.clone()
            };
            insert(&mut status.conditions, kind, copy);
        }
    }
    let progress = get(&theirs.conditions, ConditionType::Progressing);
    let message = progress.map_or("", |condition| &condition.message);
    let is = |reason: Reason| progress.is_some_and(|condition| condition.reason == reason.as_str());
    if status.restored.is_none() && is(Reason::RestoreRefused) {
        return Err(RestoreError::Rejected(message.to_owned()));
    }
    status.message =
        Some(truncate_message(message.to_owned())).filter(|message| !message.is_empty());
    let is_ready = is_true(&theirs.conditions, ConditionType::Ready);
    status.phase = match (&status.restored, is_ready) {
        (None, false) => theirs
            .standby
            .as_ref()
            .map_or(RestorePhase::Restoring, standby_phase),
        (Some(_), false) => RestorePhase::Starting,
        // `restored` can be missing here, if the cluster's status was lost on the way.
        (_, true) => {
            let warning = get(&theirs.conditions, ConditionType::Unprotected);
            status.message = warning.map(|warning| warning.message.clone());
            status.completed_at = Some(Time(now));
            RestorePhase::Completed
        }
    };
    Ok(())
}

fn standby_phase(standby: &StandbyStatus) -> RestorePhase {
    match (&standby.applied, standby.follow.promote) {
        (None, _) => RestorePhase::Restoring,
        (Some(_), Promote::Never) => RestorePhase::Following,
        (Some(_), Promote::Switchover | Promote::Failover | Promote::ForcedFailover) => {
            RestorePhase::Promoting
        }
    }
}

/// Failure is final: retrying needs a new TaskStoreRestore.
pub fn fail(status: &mut TaskStoreRestoreStatus, now: Timestamp, message: String) {
    status.phase = RestorePhase::Failed;
    status.message = Some(truncate_message(message));
    status.completed_at = Some(Time(now));
}
