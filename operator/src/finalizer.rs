//! Keeps a deleted cluster until its app pods have stopped. Garbage collection would delete them together with the
//! members and the Service, and their running tasks could not be settled.
//!
//! This needs no valid spec and no member, so that nothing can keep a cluster from being deleted.

use std::time::Duration;

use crds::TaskStoreCluster;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action as Requeue;

use crate::apply::{Scope, apply};
use crate::clients::objects::Namespace;
use crate::context::Context;
use crate::error::Result;
use crate::observe::{Caches, app_pods};
use crate::plan::app_shutdown::{self, Shutdown};
use crate::world::{Observed, is_managed};

const NAME: &str = "taskstore.dev/stop-app-pods";

/// Adds or removes the finalizer, or does its work. Returns `Some` if that ends this reconcile.
pub async fn reconcile(
    ctx: &Context,
    caches: &Caches,
    cluster: &TaskStoreCluster,
    now: Timestamp,
) -> Result<Option<Requeue>> {
    let namespace = Namespace::of(&ctx.client, cluster);
    let is_set = cluster.finalizers().iter().any(|it| it == NAME);
    if is_set && cluster.metadata.deletion_timestamp.is_some() {
        if let Some(at) = stop_app_pods(ctx, caches, cluster, now).await? {
            let wait = Duration::try_from(at.duration_since(now)).unwrap_or_default();
            return Ok(Some(Requeue::requeue(wait)));
        }
    } else if !is_managed(cluster) || is_set == cluster.spec.members.is_some() {
        return Ok(None);
    }
    namespace
        .set_finalizer(&mut cluster.clone(), NAME, !is_set)
        .await?;
    // A change of the metadata alone triggers no reconcile.
    Ok(Some(Requeue::requeue(Duration::from_millis(100))))
}

/// Returns when to look again, unless they have stopped.
async fn stop_app_pods(
    ctx: &Context,
    caches: &Caches,
    cluster: &TaskStoreCluster,
    now: Timestamp,
) -> Result<Option<Timestamp>> {
    let found = app_pods::observe(
        Namespace::of(&ctx.client, cluster),
        &caches.deployments,
        cluster,
    )
    .await;
    let Shutdown { action, runs_until } = app_shutdown::plan(&found, now);
    let actions = Vec::from_iter(action.map(Into::into));
    match apply(&Scope::new(ctx, cluster, &Observed::default()), &actions).await {
        Err(error) if error.is_rejection() => Ok(None),
        done => done.map(|()| runs_until),
    }
}
