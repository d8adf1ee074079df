//! Computes the Unprotected condition. Access rules and backups come from the spec, not from the backup, so a restore
//! with a partial spec would otherwise drop them silently.

use crds::{Reason, TaskStoreCluster, TaskStoreClusterStatus};

use crate::plan::reports::{Condition, yes};

const OPEN: &str = "the source store had access rules, but this one has no spec.access, so every client that can \
    reach it has full access";
const NO_BACKUPS: &str =
    "the source store had backups, but this one has no spec.backup, so it is not backed up";

pub fn unprotected(
    cluster: &TaskStoreCluster,
    status: &TaskStoreClusterStatus,
) -> Option<Condition> {
    let is_open = status.restored.as_ref()?.had_access_rules && cluster.spec.access.is_none();
    match (is_open, cluster.spec.backup.is_none()) {
        (true, true) => Some(yes(
            Reason::AccessRulesDropped,
            format!("{OPEN}; {NO_BACKUPS}"),
        )),
        (true, false) => Some(yes(Reason::AccessRulesDropped, OPEN)),
        (false, true) => Some(yes(Reason::BackupsDropped, NO_BACKUPS)),
        (false, false) => None,
    }
}
