//! Clears up what is left of a cluster that does not exist: its published CA, and backups that wait for it.

use std::time::Duration;

use crds::names::ca_config_map;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, Preconditions};
use kube::{Api, Client, ResourceExt};

use crate::clients::objects::replace_status;
use crate::error::{Error, kubernetes};
use crate::jobs::backups::scope::{GRACE, failed};
use crate::observe::backups::backup;
use crate::observe::{Caches, ClusterRef};
use crate::resources::secret::is_published_for;
use crate::world::Key;

/// Deletes the ConfigMap with the CA of a missing cluster. It has no owner, so garbage collection does not. Copies
/// that users have made in other namespaces stay.
pub async fn delete_ca(client: &Client, caches: &Caches, key: &Key) -> Result<(), Error> {
    let (namespace, cluster) = key;
    let (doing, name) = ("CA deleted", ca_config_map(cluster));
    let gone = ClusterRef::new(cluster).within(namespace);
    let found = caches.config_maps.read(&gone, &name);
    let Some(found) = found.filter(|found| is_published_for(&found.metadata, key)) else {
        return Ok(());
    };
    let how = DeleteParams::default().preconditions(Preconditions {
        uid: found.uid(),
        resource_version: found.resource_version(),
    });
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    match maps.delete(&name, &how).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(answer)) if answer.is_not_found() => Ok(()),
        Err(error) => Err(kubernetes(doing)(error)),
    }
}

/// Fails the open backups of a missing cluster whose grace period is over. Returns how long to wait for the
/// next one, if any is left.
pub async fn give_up(
    client: &Client,
    caches: &Caches,
    (namespace, cluster): &Key,
    now: Timestamp,
) -> Result<Option<Duration>, Error> {
    let gone = ClusterRef::new(cluster).within(namespace);
    let mut wait = None;
    for object in caches.backups.of(&gone) {
        let Some(seen) = backup(&object).filter(|seen| seen.is_open()) else {
            continue;
        };
        let left = (seen.created + GRACE).duration_since(now);
        if left.is_positive() {
            let left = left.unsigned_abs();
            wait = Some(wait.map_or(left, |known: Duration| known.min(left)));
            continue;
        }
        let words = format!("there is no TaskStoreCluster {cluster} in this namespace");
        let mut wanted = object.as_ref().clone();
        wanted.status = Some(failed(&seen, words).told(seen.generation, now));
        match replace_status(client, "status of a backup", &wanted).await {
            // A stale write needs no retry here, because the event of the newer version starts another try.
            Ok(_) | Err(Error::Stale { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(wait)
}
