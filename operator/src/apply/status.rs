//! Writes the status of a cluster, once the version is sure to be the newest.

use crds::{TaskStoreCluster, TaskStoreClusterStatus};

use crate::clients::objects::Namespace;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::world::key;

/// Whether our own last status update has replaced this version of the cluster.
pub fn is_overtaken(ctx: &Context, cluster: &TaskStoreCluster) -> bool {
    let seen = &cluster.metadata.resource_version;
    seen.is_some() && ctx.held(&key(cluster), |held| held.replaced_version == *seen)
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
    if is_overtaken(ctx, cluster) {
        // This pass has already written a status of its own, for example to record reserved member ids.
        return Err(Error::Stale {
            doing: "update status",
        });
    }
    let mut wanted = cluster.clone();
    wanted.status = Some(status.clone());
    ctx.metrics.status_writes.inc();
    let namespace = Namespace::of(&ctx.client, cluster);
    let version = namespace.replace_status("update status", &wanted).await?;
    ctx.events.written(cluster, &status);
    ctx.held(&key(cluster), |held| {
        held.replaced_version = replaced.clone().filter(|_| version != *replaced);
    });
    Ok(())
}
