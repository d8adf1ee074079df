//! Computes the conditions that are present only while they are `True`.

use crds::{ConditionType, Reason, TaskStoreCluster, TaskStoreClusterStatus};

use super::protection::unprotected;
use super::view::View;
use super::{divergence, zones};
use crate::plan::reports::{Condition, yes};
use crate::world::{predecessors, rfc3339};

pub fn all(
    view: &View<'_>,
    status: &TaskStoreClusterStatus,
) -> [(ConditionType, Option<Condition>); 5] {
    [
        (
            ConditionType::Diverged,
            divergence::condition(status, view.names),
        ),
        (
            ConditionType::Unprotected,
            unprotected(view.cluster, status),
        ),
        (
            ConditionType::BackupConflict,
            superseded(status)
                .or_else(|| own_id_ignored(view.cluster, status))
                .or_else(|| backup_conflict(status)),
        ),
        (ConditionType::ZonesSkewed, zones::skewed(view, status)),
        (ConditionType::FeatureLevelHeld, level_held(status)),
    ]
}

/// Describes a store that serves beside its successor.
pub fn superseded(status: &TaskStoreClusterStatus) -> Option<Condition> {
    let successor = status
        .superseded_by
        .as_ref()
        .filter(|_| status.successor.is_none())?;
    let message = format!(
        "cluster {successor} has recovered this store from the bucket, so tasks may run in both; move the clients to \
         that cluster, and hibernate this one"
    );
    Some(yes(Reason::Superseded, message))
}

fn own_id_ignored(
    cluster: &TaskStoreCluster,
    status: &TaskStoreClusterStatus,
) -> Option<Condition> {
    let (policy, id) = (
        cluster.spec.backup.as_ref()?,
        &status.identity.as_ref()?.cluster_id,
    );
    let is_ignored = policy.restores_when_recreated() && policy.ignore_predecessors.contains(id);
    let message = format!(
        "spec.backup.ignorePredecessors lists this store's own ID, {id}, so a recovery would start without its data; \
         remove the ID, or to start empty, delete this cluster and its PVCs"
    );
    (is_ignored && status.successor.is_none()).then(|| yes(Reason::OwnIdIgnored, message))
}

fn backup_conflict(status: &TaskStoreClusterStatus) -> Option<Condition> {
    // Before a store starts, Progressing reports what the search has found.
    if status.identity.is_none() || status.successor.is_some() {
        return None;
    }
    let found = &status.backup.as_ref()?.predecessors.as_ref()?.found;
    let message = format!(
        "the bucket has other stores with this name and namespace: {}; to recover one, restore it in place; otherwise \
         list them in spec.backup.ignorePredecessors",
        predecessors(found)
    );
    (!found.is_empty()).then(|| yes(Reason::PredecessorFound, message))
}

fn level_held(status: &TaskStoreClusterStatus) -> Option<Condition> {
    let (upgrade, level) = (status.upgrade.as_ref()?, status.feature_level?);
    let (reason, until) = match &upgrade.finalize_at {
        Some(at) => (
            Reason::FinalizationScheduled,
            format!(" until {}", rfc3339(at.0)),
        ),
        None => (Reason::HeldBySpec, String::new()),
    };
    let message = format!(
        "the store stays at feature level {level}{until}, so spec.image can be reverted; to finalize the upgrade now, \
         set spec.featureLevel to {}",
        upgrade.available_level
    );
    Some(yes(reason, message))
}
