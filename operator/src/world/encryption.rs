//! Keeps backups encrypted. Data that was encrypted in one bucket is written to none in clear, unless the spec allows it:
//! neither after a restore whose spec has no keys, nor after a manifest that omits them.

use crds::destination::SecretName;
use crds::job::{InPlaceStep, Job};
use crds::{TaskStoreCluster, TaskStoreClusterSpec, TaskStoreClusterStatus};

use super::{Observed, Pod, recorded};

/// Adds the keys in `status` to a spec that has backups without keys.
pub fn inherit(spec: &mut TaskStoreClusterSpec, status: &TaskStoreClusterStatus) {
    if let Some(policy) = spec.backup.as_mut().filter(|it| !it.allow_unencrypted) {
        let keys = &mut policy.destination.encryption_keys;
        *keys = keys.take().or_else(|| status.encryption_keys.clone());
    }
}

/// Returns the keys to record in status. The pod of a restore has those of its source.
pub fn keys(cluster: &TaskStoreCluster, observed: &Observed) -> Option<SecretName> {
    let status = recorded(cluster);
    if let Some(policy) = &cluster.spec.backup
        && (policy.allow_unencrypted || policy.destination.encryption_keys.is_some())
    {
        return policy.destination.encryption_keys.clone();
    }
    // Before its cutover, an in-place restore can be cancelled, and the old members still back up without the keys.
    let is_cutover = status
        .operation
        .as_ref()
        .is_some_and(|it| matches!(it.job, Job::RestoreInPlace(InPlaceStep::StopMembers(_))));
    let has_the_data = |pod: &&Pod| {
        let own = status.identity.as_ref();
        is_cutover || own.is_none_or(|own| own.incarnation == pod.member.incarnation())
    };
    let mut pods = observed.pods.values().filter(has_the_data);
    let mounted = pods.find_map(|pod| pod.backup_access.encryption_keys.clone());
    let mounted = mounted.map(|name| SecretName { name });
    status.encryption_keys.clone().or(mounted)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    #[test]
    fn only_allow_unencrypted_turns_encryption_off() {
        let name = |name: &str| Some(SecretName { name: name.into() });
        for (own, allow_unencrypted, expected) in [
            (None, false, name("old")),
            (name("new"), false, name("new")),
            (None, true, None),
        ] {
            let destination = json!({"url": "s3://b", "encryptionKeys": own});
            let backup = json!({"destination": destination, "allowUnencrypted": allow_unencrypted});
            let mut cluster = fixtures::cluster(json!({"backup": backup}));
            let status = cluster.status.insert(TaskStoreClusterStatus {
                encryption_keys: name("old"),
                ..Default::default()
            });
            inherit(&mut cluster.spec, status);
            let policy = cluster.spec.backup.unwrap();
            assert_eq!(policy.destination.encryption_keys, expected);
        }
    }
}
