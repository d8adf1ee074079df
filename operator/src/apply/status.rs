//! Writes a cluster's status, conditional on the observed resourceVersion.

use crds::{TaskStoreCluster, TaskStoreClusterStatus};

use crate::clients::objects::Namespace;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::world::key;

/// Whether the cache is behind this process's own last status update.
pub fn is_cache_stale(ctx: &Context, cluster: &TaskStoreCluster) -> bool {
    let seen = &cluster.metadata.resource_version;
    seen.is_some() && ctx.memory(&key(cluster), |memory| memory.replaced_version == *seen)
}

/// Writes the status if it differs, and only onto the version that it was computed from.
pub async fn write_status(
    ctx: &Context,
    cluster: &TaskStoreCluster,
    status: TaskStoreClusterStatus,
) -> Result {
    if cluster.status.as_ref() == Some(&status) {
        return Ok(());
    }
    let replaced = &cluster.metadata.resource_version;
    if is_cache_stale(ctx, cluster) {
        // This reconcile has already written status, for example to record reserved member IDs.
        return Err(Error::Stale {
            context: "update status",
        });
    }
    let mut wanted = cluster.clone();
    wanted.status = Some(status.clone());
    ctx.metrics.status_writes.inc();
    let namespace = Namespace::of(&ctx.client, cluster);
    let version = namespace.replace_status("update status", &wanted).await?;
    ctx.events.written(cluster, &status);
    ctx.memory(&key(cluster), |memory| {
        memory.replaced_version = replaced.clone().filter(|_| version != *replaced);
    });
    Ok(())
}
