//! Computes the next status and the next step of a TaskStoreRestore from what was found. Pure.
//!
//! ```text
//! Pending ─▶ source recorded ─▶ cluster made ─▶ Restoring ─▶ Starting ─▶ Completed
//!    └──────────────┴─────────────────┴────────────┴────────────┴──────▶ Failed
//! ```
//!
//! A restore in place creates nothing. Once the source is recorded, the cluster's own passes do the rest and
//! report the progress.
//!
//! The source is recorded before the cluster is created, and the cluster's UID before any progress, so that
//! another operator can continue after every step. The new cluster restores its data in its own passes.

use crds::backup::BackupPhase;
use crds::conditions::{get, is_true, shortened};
use crds::names::label;
use crds::restore::{BucketSource, RestorePhase};
use crds::status::Restored;
use crds::validate::restore::violations;
use crds::{
    ConditionType, Reason, TaskStoreBackup, TaskStoreCluster, TaskStoreRestore,
    TaskStoreRestoreStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

/// The objects that exist now.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The cluster with the name that the spec gives.
    pub cluster: Option<TaskStoreCluster>,
    /// The backup that the spec names, if it names one.
    pub backup: Option<TaskStoreBackup>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Next {
    pub status: TaskStoreRestoreStatus,
    /// Whether the cluster must be created now. `status` does not assume that this succeeds.
    pub makes_cluster: bool,
    /// Whether to poll, because no watch reports the awaited change.
    pub looks_again: bool,
}

pub fn next(restore: &TaskStoreRestore, found: &Found, now: Timestamp) -> Next {
    let mut next = Next {
        status: restore.status.clone().unwrap_or_default(),
        makes_cluster: false,
        looks_again: false,
    };
    if next.status.phase.is_final() {
        return next;
    }
    if let Some(broken) = violations(&restore.spec).into_iter().next() {
        fail(&mut next.status, now, broken.message.into_owned());
        return next;
    }
    if restore.spec.cluster.in_place.is_some() {
        in_place(restore, found, now, &mut next);
        return next;
    }
    let own = found
        .cluster
        .as_ref()
        .filter(|cluster| is_made_by(restore, cluster) || was_asked_for(restore, cluster));
    match (&next.status.source, &next.status.cluster_uid, own) {
        (_, None, None) if found.cluster.is_some() => {
            let name = &restore.spec.cluster.name;
            let words = format!("a TaskStoreCluster {name} is there already");
            fail(&mut next.status, now, words);
        }
        (_, Some(uid), Some(cluster)) if cluster.uid().as_ref() == Some(uid) => {
            follow(cluster, now, &mut next.status);
        }
        (_, Some(_), _) => {
            let words = "the cluster was deleted before it served";
            fail(&mut next.status, now, words.into());
        }
        (_, None, Some(cluster))
            if !is_made_by(restore, cluster) && restored(cluster).is_some() =>
        {
            show(cluster, now, &mut next.status);
        }
        (None, None, _) => resolve(restore, found, now, &mut next),
        (Some(_), None, None) => next.makes_cluster = true,
        (Some(_), None, Some(cluster)) => {
            next.status.cluster_uid = cluster.uid();
            next.status.started_at = Some(Time(now));
            next.status.phase = RestorePhase::Restoring;
        }
    }
    next
}

fn in_place(restore: &TaskStoreRestore, found: &Found, now: Timestamp, next: &mut Next) {
    let name = &restore.spec.cluster.name;
    let known = next.status.cluster_uid.clone();
    let is_the_one = |cluster: &&TaskStoreCluster| known.is_none() || cluster.uid() == known;
    let Some(cluster) = found.cluster.as_ref().filter(is_the_one) else {
        let words = match known {
            None => format!("there is no TaskStoreCluster {name} that could go back"),
            Some(_) => format!("the TaskStoreCluster {name} was deleted before it had gone back"),
        };
        return fail(&mut next.status, now, words);
    };
    next.status.cluster_uid = cluster.uid();
    if next.status.source.is_none() {
        resolve(restore, found, now, next);
    }
    // No watch reports the deletion of this cluster, so it is polled.
    next.looks_again = true;
    // The passes of a cluster that is not observed do not update this restore, so the reason for the wait is reported
    // here. With a refused spec they go on if an earlier spec was kept, and then Quorate tells of the members.
    let status = cluster.status.clone().unwrap_or_default();
    let is_refused = |kind| {
        let said = get(&status.conditions, kind);
        said.map(|said| said.reason == Reason::InvalidSpec.as_str())
    };
    let is_invalid = is_refused(ConditionType::Progressing) == Some(true)
        && is_refused(ConditionType::Quorate) != Some(false);
    let field = match (cluster.spec.paused, is_invalid) {
        (true, _) => "spec.paused of the cluster is taken back",
        (false, true) => "the spec of the cluster is put right",
        (false, false) => return,
    };
    if !next.status.phase.is_final() {
        next.status.message = Some(format!("waits until {field}"));
    }
}

/// Whether this restore made the cluster. The UID tells it from another restore of the same name.
fn is_made_by(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> bool {
    let maker = cluster.labels().get(label::RESTORE_UID);
    maker.is_some() && maker == restore.metadata.uid.as_ref()
}

/// Whether an earlier TaskStoreRestore of this name made the cluster, for the same data as far as that is
/// known.
fn was_asked_for(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> bool {
    cluster.labels().contains_key(label::RESTORE_UID)
        && cluster.spec.restored_by == restore.metadata.name
        && restored(cluster).is_none_or(|restored| restore.spec.asks_for(restored))
}

fn restored(cluster: &TaskStoreCluster) -> Option<&Restored> {
    cluster.status.as_ref()?.restored.as_ref()
}

/// Shows what an earlier TaskStoreRestore of the same name has done. Nothing records when it was complete.
fn show(cluster: &TaskStoreCluster, now: Timestamp, status: &mut TaskStoreRestoreStatus) {
    status.cluster_uid = cluster.uid();
    follow(cluster, now, status);
    status.completed_at = None;
}

fn resolve(restore: &TaskStoreRestore, found: &Found, now: Timestamp, next: &mut Next) {
    let source = &restore.spec.source;
    if let Some(bucket) = &source.bucket {
        next.status.source = Some(bucket.clone());
        return;
    }
    let name = source.backup.clone().unwrap_or_default();
    let backup = found.backup.as_ref();
    let status = backup.and_then(|backup| backup.status.as_ref());
    let complete = status.filter(|status| status.phase == BackupPhase::Completed);
    let place =
        complete.and_then(|status| Some((status.destination.clone()?, status.lineage.clone()?)));
    match place {
        Some((destination, lineage)) => {
            next.status.source = Some(BucketSource {
                destination,
                lineage,
                backup: Some(name),
            });
            next.status.message = None;
        }
        None if status.is_some_and(|status| status.phase == BackupPhase::Failed) => {
            let words = format!("the TaskStoreBackup {name} has failed");
            fail(&mut next.status, now, words);
        }
        None => {
            let what = match found.backup {
                Some(_) => "complete",
                None => "there",
            };
            let words = format!("waiting for the TaskStoreBackup {name} to be {what}");
            next.status.message = Some(words);
            next.looks_again = true;
        }
    }
}

/// Copies the cluster's progress, with its own message, into the restore's status.
fn follow(cluster: &TaskStoreCluster, now: Timestamp, status: &mut TaskStoreRestoreStatus) {
    let Some(theirs) = &cluster.status else {
        return;
    };
    status.restored.clone_from(&theirs.restored);
    let progress = get(&theirs.conditions, ConditionType::Progressing);
    let message = progress.map_or("", |condition| &condition.message);
    let is = |reason: Reason| progress.is_some_and(|condition| condition.reason == reason.as_str());
    if status.restored.is_none() && is(Reason::RestoreRefused) {
        fail(status, now, message.to_owned());
        return;
    }
    status.message = Some(shortened(message.to_owned())).filter(|message| !message.is_empty());
    let is_ready = is_true(&theirs.conditions, ConditionType::Ready);
    status.phase = match (&status.restored, is_ready) {
        (None, false) => RestorePhase::Restoring,
        (Some(_), false) => RestorePhase::Starting,
        // `restored` can be missing here, if the cluster's status was lost on the way.
        (_, true) => {
            status.message = None;
            status.completed_at = Some(Time(now));
            RestorePhase::Completed
        }
    };
}

/// Marks the restore as failed. This is final: another try needs a new TaskStoreRestore.
pub fn fail(status: &mut TaskStoreRestoreStatus, now: Timestamp, words: String) {
    status.phase = RestorePhase::Failed;
    status.message = Some(shortened(words));
    status.completed_at = Some(Time(now));
}
