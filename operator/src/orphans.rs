//! Cleans up after a cluster that does not exist: its CA ConfigMap and its pending backups.

use std::time::Duration;

use crds::names::ca_config_map;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Client, ResourceExt};

use crate::clients::objects::Namespace;
use crate::error::{Error, Result};
use crate::observe::Caches;
use crate::observe::backups::backup;
use crate::plan::backups::scope::{GRACE_PERIOD, failed};
use crate::resources::secret::is_published_for;
use crate::world::Key;

/// The ConfigMap has no owner, so garbage collection does not delete it. Copies in other namespaces are kept.
pub async fn delete_ca(client: &Client, caches: &Caches, key: &Key) -> Result {
    if has_dependents(caches, key) {
        return Ok(());
    }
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

/// Whether pods or Services of the cluster remain. After `kubectl delete --cascade=orphan` they do, and clients still
/// need the CA. Otherwise garbage collection deletes them, which triggers another cleanup.
fn has_dependents(caches: &Caches, key: &Key) -> bool {
    let (pods, services) = (caches.pods.read_all(key), caches.services.read_all(key));
    let pods = pods.iter().map(|pod| &pod.metadata);
    let mut all = pods.chain(services.iter().map(|service| &service.metadata));
    all.any(|meta| meta.deletion_timestamp.is_none())
}

/// Fails the pending backups whose grace period is over. Returns the time until the next one's ends.
pub async fn fail_backups(
    client: &Client,
    caches: &Caches,
    key: &Key,
    now: Timestamp,
) -> Result<Option<Duration>> {
    let mut waits = Vec::new();
    for mut object in caches.backups.read_all(key) {
        let Some(seen) = backup(&object).filter(|seen| seen.is_open()) else {
            continue;
        };
        let left = (seen.created + GRACE_PERIOD).duration_since(now);
        if left.is_positive() {
            waits.push(left.unsigned_abs());
            continue;
        }
        let message = format!("TaskStoreCluster {} not found in this namespace", key.1);
        object.status = Some(failed(&seen, message).with_conditions(seen.generation, now));
        let (namespace, context) = (Namespace::of(client, &object), "update backup status");
        match namespace.replace_status(context, &object).await {
            // The watch event for the newer version triggers a retry.
            Ok(_) | Err(Error::Stale { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(waits.into_iter().min())
}
