//! The TaskStoreNamespace controller: applies queues and schedules to a store, and publishes its CA.
//!
//! ```text
//!  TaskStoreNamespace ──────┐
//!  its CA ConfigMap ──────▶ │     ┌─▶ ca ─▶ ConfigMap
//!  its cluster ───────────▶ ├─────┤
//!  leadership gained ─────▶ │     └─▶ decide ─▶ inventory ─▶ the leader: check, then apply ─▶ status
//!  every minute, for drift ▶┘
//! ```
//!
//! `decide`, `inventory` and `status` are pure. Nothing else waits for this controller, because its CRD and its
//! permissions may be missing.

mod ca;
mod clusters;
mod decide;
mod finalizer;
mod inventory;
mod reconcile;
mod results;
mod status;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use crds::TaskStoreNamespace;
use crds::names::label;
use futures::{Stream, StreamExt, stream};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::runtime::controller::{Action as Requeue, Config, applier};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use self::clusters::{Clusters, Source};
use self::decide::cluster_of;
use self::reconcile::{Shared, reconcile};
use crate::clients::api_server::watch_config;
use crate::clients::objects::{Namespaced, within};
use crate::context::Context;
use crate::error::Error;
use crate::world::Key;

/// Leaves most of the API server's and the members' attention to the clusters.
const CONCURRENCY: u16 = 8;
/// Objects per list request. Small pages save memory.
const PAGE: u32 = 100;
const RETRY: Duration = Duration::from_secs(5);

type Ref = ObjectRef<TaskStoreNamespace>;

/// `queued` names each cluster that may have changed.
pub async fn run(
    ctx: Arc<Context>,
    scope: Option<String>,
    clusters: Arc<Clusters>,
    queued: broadcast::Receiver<Key>,
    stop: CancellationToken,
) {
    let config = watch_config().page_size(PAGE);
    let ((resources, resource_writer), (bundles, bundle_writer)) =
        (reflector::store(), reflector::store());
    let scope = scope.as_deref();
    let own = changes(&ctx, scope, config.clone(), resource_writer, |it| {
        Some(Ref::from_obj(it))
    });
    let config = config.labels(label::NAMESPACE);
    let of_bundles = changes(&ctx, scope, config, bundle_writer, |it: &ConfigMap| {
        Some(Ref::new(it.labels().get(label::NAMESPACE)?).within(&it.namespace()?))
    });
    let of_role = stream::unfold(ctx.role.clone(), |mut role| async move {
        role.changed().await.ok()?;
        Some((Trigger::All, role))
    });
    let of_clusters = cluster_changes(resources.clone(), clusters.clone(), queued);
    let all = resources.clone();
    let triggers = stream::select_all([
        own.boxed(),
        of_bundles.boxed(),
        of_role.boxed(),
        of_clusters.boxed(),
    ]);
    let requests = triggers.flat_map(move |trigger| {
        stream::iter(match trigger {
            Trigger::Some(resources) => resources,
            Trigger::All => all.state().iter().map(|it| Ref::from_obj(it)).collect(),
        })
    });
    let requests = requests
        .map(Ok::<_, Infallible>)
        .take_until(stop.cancelled_owned());
    let shared = Arc::new(Shared {
        ctx,
        clusters,
        bundles,
        secrets: Default::default(),
    });
    let run_one = |resource, shared| Box::pin(reconcile(resource, shared));
    let config = Config::default().concurrency(CONCURRENCY);
    let reconciles = applier(run_one, on_error, shared, resources, requests, config);
    reconciles.for_each(|_| ready(())).await;
}

enum Trigger {
    Some(Vec<Ref>),
    All,
}

fn on_error(resource: Arc<TaskStoreNamespace>, error: &Error, _: Arc<Shared>) -> Requeue {
    if !matches!(error, Error::Stale { .. }) {
        warn!(resource = %Ref::from_obj(&resource), %error, "reconcile failed");
    }
    Requeue::requeue(RETRY)
}

/// Fills a cache from a watch, and returns the resources that each event affects.
fn changes<K: Namespaced + Send + Sync + 'static>(
    ctx: &Context,
    scope: Option<&str>,
    config: watcher::Config,
    writer: Writer<K>,
    affected: fn(&K) -> Option<Ref>,
) -> impl Stream<Item = Trigger> + Send + use<K> {
    let strip = |object: &mut K| {
        let metadata = object.meta_mut();
        (metadata.managed_fields, metadata.annotations) = (None, None);
    };
    let events = watcher(within(&ctx.client, scope), config).default_backoff();
    let mut is_failing = false;
    events.modify(strip).reflect(writer).map(move |event| match event {
        Ok(watcher::Event::Apply(it) | watcher::Event::Delete(it)) => {
            Trigger::Some(Vec::from_iter(affected(&it)))
        }
        Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => Trigger::Some(Vec::new()),
        Ok(watcher::Event::InitDone) => {
            is_failing = false;
            Trigger::All
        }
        Err(error) => {
            // A missing CRD or permission would repeat this for good.
            if !std::mem::replace(&mut is_failing, true) {
                info!(kind = &*K::kind(&()), %error, "cannot watch for TaskStoreNamespaces; retrying");
            }
            Trigger::Some(Vec::new())
        }
    })
}

/// Returns the resources of each cluster that has changed in a way that matters to them.
fn cluster_changes(
    resources: Store<TaskStoreNamespace>,
    clusters: Arc<Clusters>,
    queued: broadcast::Receiver<Key>,
) -> impl Stream<Item = Trigger> + Send {
    let keys = stream::unfold(queued, |mut queued| async move {
        let key = queued.recv().await;
        (key != Err(broadcast::error::RecvError::Closed)).then_some((key.ok(), queued))
    });
    let mut seen = HashMap::new();
    keys.map(move |key| {
        let Some(key) = key else {
            seen.clear();
            return Trigger::All;
        };
        // Most keys change nothing, so they must not cost a pass over all resources.
        match clusters.cached(&key) {
            Some(cluster) if seen.get(&key) == Some(&cluster) => return Trigger::Some(Vec::new()),
            Some(cluster) => seen.insert(key.clone(), cluster),
            None => seen.remove(&key),
        };
        let mut affected = resources.state();
        affected.retain(|it| cluster_of(it) == key);
        Trigger::Some(affected.iter().map(|it| Ref::from_obj(it)).collect())
    })
}
