//! Computes the Unprotected condition. Backups come from the spec, not from the backup, so a restore with a partial spec
//! would otherwise drop them silently.

use crds::{Reason, TaskStoreCluster, TaskStoreClusterStatus};

use crate::plan::reports::{Condition, yes};

const NO_BACKUPS: &str =
    "the source store had backups, but this one has no spec.backup, so it is not backed up";

pub fn unprotected(
    cluster: &TaskStoreCluster,
    status: &TaskStoreClusterStatus,
) -> Option<Condition> {
    let is_dropped = status.restored.is_some() && cluster.spec.backup.is_none();
    is_dropped.then(|| yes(Reason::BackupsDropped, NO_BACKUPS))
}
