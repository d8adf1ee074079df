//! Decides which spec to reconcile. A new spec must pass validation and a server-side dry run of its pod. While it is
//! rejected, the last accepted spec stays in effect.

pub mod dry_run;

use crds::validate::blocking_violations;
use crds::{TaskStoreCluster, TaskStoreClusterSpec, Violation};

use crate::apply::accepted;
use crate::context::Context;
use crate::error::Result;
use crate::world::key;

/// Returns the spec to reconcile, and the violations of the cluster's own spec. If there are any, the returned spec is
/// the last accepted one, or `None` if there never was one.
pub async fn admit(
    ctx: &Context,
    cluster: &TaskStoreCluster,
) -> Result<(Option<TaskStoreClusterSpec>, Vec<Violation>)> {
    let (key, mut rejected) = (&key(cluster), blocking_violations(cluster));
    let verified = ctx.memory(key, |memory| memory.verified_generation);
    if rejected.is_empty() && !dry_run::is_due(cluster, verified) {
        return Ok((Some(cluster.spec.clone()), rejected));
    }
    let kept = accepted::spec(&ctx.client, cluster).await?;
    if rejected.is_empty() {
        let image = &ctx.default_image;
        rejected.extend(dry_run::check(&ctx.client, cluster, kept.as_ref(), image).await?);
    }
    if !rejected.is_empty() {
        let kept = kept.map(|kept| with_live_fields(kept, &cluster.spec));
        return Ok((kept, rejected));
    }
    let generation = cluster.metadata.generation;
    ctx.memory(key, |memory| memory.verified_generation = generation);
    Ok((Some(cluster.spec.clone()), rejected))
}

/// A pause and the number of app pods apply even if the rest of the spec is rejected.
fn with_live_fields(
    kept: TaskStoreClusterSpec,
    live: &TaskStoreClusterSpec,
) -> TaskStoreClusterSpec {
    TaskStoreClusterSpec {
        paused: live.paused,
        replicas: kept.members.map_or(kept.replicas, |_| live.replicas),
        ..kept
    }
}
