//! Clears up what is left of a cluster that does not exist: its published CA, and backups that wait for it.

use std::time::Duration;

use crds::names::ca_config_map;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Client, ResourceExt};

use crate::clients::objects::Namespace;
use crate::error::{Error, Result};
use crate::jobs::backups::scope::{GRACE, failed};
use crate::observe::Caches;
use crate::observe::backups::backup;
use crate::resources::secret::is_published_for;
use crate::world::Key;

/// Deletes the ConfigMap with the CA of a missing cluster. It has no owner, so garbage collection does not. Copies
/// that users have made in other namespaces stay.
pub async fn delete_ca(client: &Client, caches: &Caches, key: &Key) -> Result {
    let name = ca_config_map(&key.1);
    let found = caches.config_maps.read(key, &name);
    let Some(found) = found.filter(|found| is_published_for(&found.metadata, key)) else {
        return Ok(());
    };
    let (uid, version) = (found.uid().unwrap_or_default(), found.resource_version());
    let namespace = Namespace::of(client, &found);
    let deleted =
        namespace.delete::<ConfigMap>("delete CA ConfigMap", &name, &uid, version.as_deref());
    deleted.await
}

/// Fails the open backups of a missing cluster whose grace period is over. Returns how long to wait for the
/// next one, if any is left.
pub async fn give_up(
    client: &Client,
    caches: &Caches,
    key: &Key,
    now: Timestamp,
) -> Result<Option<Duration>> {
    let mut waits = Vec::new();
    for object in caches.backups.of(key) {
        let Some(seen) = backup(&object).filter(|seen| seen.is_open()) else {
            continue;
        };
        let left = (seen.created + GRACE).duration_since(now);
        if left.is_positive() {
            waits.push(left.unsigned_abs());
            continue;
        }
        let words = format!("TaskStoreCluster {} not found in this namespace", key.1);
        let mut wanted = object.as_ref().clone();
        wanted.status = Some(failed(&seen, words).told(seen.generation, now));
        let (namespace, doing) = (Namespace::of(client, &wanted), "update backup status");
        match namespace.replace_status(doing, &wanted).await {
            // A stale write needs no retry here, because the event of the newer version starts another try.
            Ok(_) | Err(Error::Stale { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(waits.into_iter().min())
}
