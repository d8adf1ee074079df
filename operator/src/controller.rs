//! Watches Kubernetes objects, and queues a reconcile of the cluster that each change belongs to.
//!
//! ```text
//!  TaskStoreCluster ────────────────────────┐
//!  Pods, PVCs, Services, CAs, … ──label───▶ ├──▶ queue, one entry a cluster ──▶ reconcile
//!  TaskStoreBackups ──spec.cluster────────▶ │
//!  TaskStoreRestores ──spec.cluster.name──▶ │
//!  status streams, backup progress ───────▶ │
//!  Nodes that changed ──────all clusters──▶ │
//!  leadership gained ──────────────────────▶┘
//! ```
//!
//! There is one set of watches per namespace, or one for all, because an install with only Roles may not watch
//! cluster-wide. Objects are matched by label, because retained PVCs have no owner. A standby keeps its caches synced,
//! so that failover is immediate.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crds::TaskStoreCluster;
use crds::names::label;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, stream};
use jiff::Timestamp;
use kube::runtime::controller::{Action as Requeue, Config, Error as ControllerError, applier};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use crate::backoff::backoff;
use crate::clients::api_server::watching;
use crate::clients::objects::{Namespaced, within};
use crate::context::Context;
use crate::error::Error;
use crate::leadership::Role;
use crate::observe::{Cache, Caches, Nodes, OfCluster, Packed};
use crate::reconcile::reconcile;
use crate::world::{Key, key};
use crate::{orphans, restores};

/// Short, because a bootstrap takes about twenty consecutive reconciles.
const DEBOUNCE: Duration = Duration::from_millis(10);
/// Concurrent reconciles per set of watches. They mostly wait for the API server.
const CONCURRENCY: u16 = 16;
/// A full queue applies backpressure to the watches; nothing is dropped.
const QUEUE: usize = 4_096;
/// Nodes per list request. A Node object is large and little of it is kept, so small pages save memory.
const NODES_PAGE: u32 = 50;
/// How long a namespace that cannot be read may delay the readiness of this process.
const FILL_PATIENCE: Duration = Duration::from_secs(20);
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Time for running reconciles to finish after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Reconciles the clusters of these namespaces until `stop`. An empty list means all namespaces.
pub async fn run(
    ctx: Arc<Context>,
    namespaces: Vec<String>,
    news: mpsc::Receiver<Key>,
    stop: CancellationToken,
) {
    let scopes = match namespaces.is_empty() {
        true => vec![None],
        false => namespaces.into_iter().map(Some).collect(),
    };
    let mut watches = JoinSet::new();
    let mut appliers = JoinSet::new();
    let start = |scope| {
        let (waker, queue) = mpsc::channel(QUEUE);
        let watches = Watches {
            client: &ctx.client,
            scope,
            waker,
            filling: TaskTracker::new(),
            tasks: &mut watches,
        };
        (watches.all(), queue)
    };
    let (mut areas, queues): (Vec<_>, Vec<_>) = scopes.into_iter().map(start).unzip();
    let others = Vec::from_iter(areas.iter().map(|area| area.caches.restores.clone()));
    for (at, (area, queue)) in areas.iter_mut().zip(queues).enumerate() {
        area.caches.restores_elsewhere = others.clone();
        area.caches.restores_elsewhere.remove(at);
        appliers.spawn(work(ctx.clone(), area.clone(), queue, stop.clone()));
        appliers.spawn(restores::run(ctx.clone(), area.scope.clone(), stop.clone()));
    }
    let clusters = areas.iter().map(|area| area.clusters.clone());
    ctx.metrics.count(clusters.collect(), ctx.orders.clone());
    let areas = Arc::new(areas);
    watches.spawn(route(areas.clone(), news));
    watches.spawn(follow_role(ctx.clone(), areas.clone()));

    tokio::select! {
        () = stop.cancelled() => {}
        () = filled_in_time(&areas) => {
            ctx.is_ready.store(true, Ordering::Relaxed);
            stop.cancelled().await;
        }
    }
    let finished = async { while appliers.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_TIMEOUT, finished).await.is_err() {
        warn!("shutdown interrupted running reconciles; the next leader resumes them");
    }
    ctx.stand_by();
}

/// Waits for one namespace's caches to sync, then up to `SYNC_TIMEOUT` for the others. A missing or forbidden namespace
/// must not block the rest.
async fn filled_in_time(areas: &[Area]) {
    let filling = areas.iter().map(|area| area.filling.wait());
    let mut filling: FuturesUnordered<_> = filling.collect();
    filling.next().await;
    let others = async { while filling.next().await.is_some() {} };
    if tokio::time::timeout(FILL_PATIENCE, others).await.is_err() {
        warn!("cannot read a watched namespace; continuing with the others");
    }
}

/// One set of watches with its caches, and the queue that it feeds.
#[derive(Clone)]
struct Area {
    scope: Option<String>,
    clusters: Store<TaskStoreCluster>,
    caches: Caches,
    /// Tracks required caches until they have synced. A partial cache would make existing objects look lost.
    filling: TaskTracker,
    waker: mpsc::Sender<Key>,
}

/// Starts the watches of one namespace, or of all.
struct Watches<'a> {
    client: &'a Client,
    scope: Option<String>,
    waker: mpsc::Sender<Key>,
    filling: TaskTracker,
    tasks: &'a mut JoinSet<()>,
}

impl Watches<'_> {
    fn all(mut self) -> Area {
        // The controller reads clusters from kube's store. The extra cache only produces triggers.
        let (clusters, writer) = reflector::store();
        let slim = |cluster: &mut TaskStoreCluster| cluster.metadata.managed_fields = None;
        let events = self.events(watching()).modify(slim).reflect(writer);
        self.cache(events, drop, true);
        let caches = Caches {
            pods: self.ours(true),
            claims: self.ours(true),
            services: self.ours(true),
            accounts: self.ours(true),
            config_maps: self.ours(false),
            budgets: self.ours(true),
            backups: self.cache(self.events(watching()), Arc::new, true),
            restores: self.cache(self.events(watching()), Arc::new, true),
            restores_elsewhere: Vec::new(),
            nodes: Nodes::default(),
        };
        self.filling.close();
        // A namespace-scoped operator has no permission to read nodes.
        if self.scope.is_none() {
            self.nodes(&caches);
        }
        Area {
            scope: self.scope,
            clusters,
            caches,
            filling: self.filling,
            waker: self.waker,
        }
    }

    fn events<K: OfCluster + Namespaced>(
        &self,
        config: watcher::Config,
    ) -> impl Events<K> + use<K> {
        watcher(within(self.client, self.scope.as_deref()), config).default_backoff()
    }

    /// Watches the objects of one kind that are labelled for a cluster.
    fn ours<K: OfCluster + Namespaced>(&mut self, is_needed: bool) -> Cache<Packed<K>> {
        let events = self.events::<K>(watching().labels(label::CLUSTER));
        self.cache(events, Packed::from, is_needed)
    }

    /// Fills a cache from a watch. Reconciles wait for it to sync if it `is_needed`.
    fn cache<K: OfCluster + Namespaced, V: Clone + Send + Sync + 'static>(
        &mut self,
        events: impl Events<K>,
        keep: fn(K) -> V,
        is_needed: bool,
    ) -> Cache<V> {
        let (cache, mut token) = (Cache::default(), is_needed.then(|| self.filling.token()));
        let seen = cache.clone();
        let woken = move |event| {
            let woken = seen.note(event, keep);
            token.take_if(|_| seen.is_filled());
            woken
        };
        self.tasks
            .spawn(wake_all(events, self.waker.clone(), woken));
        cache
    }

    /// Watching nodes is optional, so nothing waits for this cache. Without it, leadership moves only when a pod
    /// terminates, and voters that share a node are not rebalanced.
    fn nodes(&mut self, caches: &Caches) {
        let config = watching().page_size(NODES_PAGE);
        let events = watcher(Api::all(self.client.clone()), config).default_backoff();
        let (nodes, pods) = (caches.nodes.clone(), caches.pods.clone());
        let woken = move |event| match nodes.note(event) {
            true => pods.clusters(),
            false => Vec::new(),
        };
        self.tasks
            .spawn(wake_all(events, self.waker.clone(), woken));
    }
}

/// The stream of a watch.
trait Events<K>: Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static {}
impl<K, S: Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static> Events<K> for S {}

/// Queues the clusters that each event affects.
async fn wake_all<K: Resource<DynamicType = ()>>(
    events: impl Events<K>,
    waker: mpsc::Sender<Key>,
    mut woken: impl FnMut(watcher::Event<K>) -> Vec<Key>,
) {
    let mut events = std::pin::pin!(events);
    while let Some(event) = events.next().await {
        match event.map(&mut woken) {
            Ok(clusters) => {
                for cluster in clusters {
                    let _ = waker.send(cluster).await;
                }
            }
            Err(error) => warn!(kind = &*K::kind(&()), %error, "watch interrupted"),
        }
    }
}

/// Routes triggers from members to the queue of their cluster's namespace.
async fn route(areas: Arc<Vec<Area>>, mut news: mpsc::Receiver<Key>) {
    while let Some(cluster) = news.recv().await {
        let is_here = |area: &&Area| area.scope.as_ref().is_none_or(|scope| *scope == cluster.0);
        if let Some(area) = areas.iter().find(is_here) {
            let _ = area.waker.send(cluster).await;
        }
    }
}

/// Follows the leader election. A new leader queues every cluster; a former one closes its connections to members.
async fn follow_role(ctx: Arc<Context>, areas: Arc<Vec<Area>>) {
    let mut role = ctx.role.clone();
    loop {
        let now = *role.borrow_and_update();
        ctx.metrics.leads.set(i64::from(now == Role::Leading));
        match now {
            Role::Standby => ctx.stand_by(),
            Role::Leading => {
                ctx.take_over().await;
                for area in areas.iter() {
                    let clusters = Vec::from_iter(area.clusters.state().iter().map(|it| key(it)));
                    // A deleted cluster leaves its CA ConfigMap and pending backups behind.
                    let (cas, backups) = (&area.caches.config_maps, &area.caches.backups);
                    for cluster in [clusters, cas.clusters(), backups.clusters()].concat() {
                        let _ = area.waker.send(cluster).await;
                    }
                }
            }
        }
        if role.changed().await.is_err() {
            return;
        }
    }
}

/// Reconciles queued clusters until `stop`, then finishes the running reconciles.
async fn work(
    ctx: Arc<Context>,
    area: Area,
    mut queue: mpsc::Receiver<Key>,
    stop: CancellationToken,
) {
    let requests = stream::poll_fn(move |cx| queue.poll_recv(cx))
        .map(|key| Ok::<_, std::convert::Infallible>(reference(&key)))
        .take_until(stop.cancelled_owned());
    let (store, shared) = (area.clusters.clone(), area.clone());
    let run_one = move |cluster: Arc<TaskStoreCluster>, ctx: Arc<Context>| {
        let (caches, filling) = (shared.caches.clone(), shared.filling.clone());
        Box::pin(async move {
            filling.wait().await;
            let key = key(&cluster);
            let next = reconcile(cluster, ctx.clone(), caches).await?;
            ctx.held(&key, |held| held.failures = 0);
            Ok(next)
        })
    };
    let on_error = |cluster: Arc<TaskStoreCluster>, error: &Error, ctx: Arc<Context>| {
        let wait = ctx.held(&key(&cluster), |held| {
            held.failures = held.failures.saturating_add(1);
            backoff(held.failures, BACKOFF_MIN, BACKOFF_MAX)
        });
        warn!(cluster = %cluster.name_any(), %error, retry_ms = wait.as_millis(), "reconcile failed");
        Requeue::requeue(wait)
    };
    let config = Config::default()
        .debounce(DEBOUNCE)
        .concurrency(CONCURRENCY);
    let passes = applier(run_one, on_error, ctx.clone(), store, requests, config);
    let mut passes = std::pin::pin!(passes);
    while let Some(pass) = passes.next().await {
        if let Err(ControllerError::ObjectNotFound(gone)) = pass {
            let key = (gone.namespace.unwrap_or_default(), gone.name);
            ctx.forget(&key);
            tokio::spawn(clear_up(ctx.clone(), area.clone(), key));
        }
    }
}

fn reference((namespace, name): &Key) -> ObjectRef<TaskStoreCluster> {
    ObjectRef::new(name).within(namespace)
}

/// Deletes the CA ConfigMap of a missing cluster and fails its pending backups, after a grace period in which the
/// cluster may still be created.
async fn clear_up(ctx: Arc<Context>, area: Area, key: Key) {
    let caches = &area.caches;
    area.filling.wait().await;
    if !ctx.leads() || area.clusters.get(&reference(&key)).is_some() {
        return;
    }
    let cleared = async {
        orphans::delete_ca(&ctx.client, caches, &key).await?;
        orphans::give_up(&ctx.client, caches, &key, Timestamp::now()).await
    };
    let wait = cleared.await.unwrap_or_else(|error| {
        debug!(%error, "failed to clean up after a deleted cluster");
        Some(BACKOFF_MAX)
    });
    if let Some(wait) = wait {
        tokio::time::sleep(wait).await;
        let _ = area.waker.send(key).await;
    }
}
