//! Watches Kubernetes objects, and queues a reconcile of the cluster that each change belongs to.
//!
//! ```text
//!  TaskStoreCluster ────────────────────────┐
//!  Pods, PVCs, Services, CAs, … ──label───▶ ├──▶ a queue for each lane ──▶ reconcile
//!  TaskStoreBackups ──spec.cluster────────▶ │
//!  TaskStoreRestores ──spec.cluster.name──▶ │
//!  status streams, backup progress ───────▶ │
//!  Nodes that changed ───────node_events──▶ │
//!  leadership gained ──────────────────────▶┘
//! ```
//!
//! There is one set of watches per namespace, or one for all, because an install with only Roles may not watch
//! cluster-wide. Objects are matched by label, because retained PVCs have no owner. A standby keeps its caches synced,
//! so that failover is immediate.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crds::names::{self, label};
use crds::{TaskStoreBackup, TaskStoreCluster};
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, stream};
use k8s_openapi::api::core::v1::Node;
use kube::runtime::controller::{Action as Requeue, Config, Error as ControllerError, applier};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use crate::backoff::backoff;
use crate::clients::api_server::watch_config;
use crate::clients::objects::{Namespaced, within};
use crate::clock;
use crate::context::Context;
use crate::error::Error;
use crate::lanes::Lane;
use crate::leadership::Role;
use crate::node_events::{self, NodeChange};
use crate::observe::{Cache, Caches, ClusterObject, Nodes, Packed};
use crate::reconcile::reconcile;
use crate::world::{Key, key};
use crate::{namespaces, orphans, restores};

/// How long triggers are collected, so that a burst causes one reconcile. Short, because a bootstrap takes about twenty
/// consecutive reconciles.
const COALESCE: Duration = Duration::from_millis(10);
/// Concurrent reconciles per set of watches and lane. They mostly wait for the API server.
const CONCURRENCY: u16 = 16;
/// A full queue applies backpressure to the watches; nothing is dropped.
const QUEUE: usize = 4_096;
/// Nodes per list request. A Node object is large and little of it is kept, so small pages save memory.
const NODES_PAGE: u32 = 50;
/// How long a namespace that cannot be read may delay the readiness of this process.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Time for running reconciles to finish after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Reconciles the clusters of these namespaces until `stop`. An empty list means all namespaces.
pub async fn run(
    ctx: Arc<Context>,
    watched: Vec<String>,
    triggers: mpsc::Receiver<Key>,
    stop: CancellationToken,
) {
    let scopes = match watched.is_empty() {
        true => vec![None],
        false => watched.into_iter().map(Some).collect(),
    };
    let mut watches = JoinSet::new();
    let mut appliers = JoinSet::new();
    let start = |scope| {
        let (queue_tx, queue) = mpsc::channel(QUEUE);
        let watches = Watches {
            client: &ctx.client,
            scope,
            queue_tx,
            syncing: TaskTracker::new(),
            tasks: &mut watches,
        };
        (watches.all(), queue)
    };
    let (mut sets, queues): (Vec<_>, Vec<_>) = scopes.into_iter().map(start).unzip();
    let others = Vec::from_iter(sets.iter().map(|set| set.caches.restores.clone()));
    let sources = sets.iter().map(|set| namespaces::Source {
        scope: set.scope.clone(),
        clusters: set.clusters.clone(),
        config_maps: set.caches.config_maps.clone(),
        syncing: set.syncing.clone(),
    });
    let all_clusters = Arc::new(namespaces::Clusters(sources.collect()));
    // If the TaskStoreNamespace controller falls further behind, it reconciles all its resources.
    let queued = broadcast::Sender::new(QUEUE);
    for (at, (set, queue)) in sets.iter_mut().zip(queues).enumerate() {
        set.caches.restores_elsewhere = others.clone();
        set.caches.restores_elsewhere.remove(at);
        let [changes, routine] = [Lane::Changes, Lane::Routine].map(|lane| {
            let (lane_tx, queue) = mpsc::channel(QUEUE);
            appliers.spawn(run_lane(
                ctx.clone(),
                set.clone(),
                lane,
                queue,
                stop.clone(),
            ));
            lane_tx
        });
        watches.spawn(dispatch(
            set.clone(),
            queue,
            queued.clone(),
            changes,
            routine,
        ));
        appliers.spawn(namespaces::run(
            ctx.clone(),
            set.scope.clone(),
            all_clusters.clone(),
            queued.subscribe(),
            stop.clone(),
        ));
        appliers.spawn(restores::run(ctx.clone(), set.scope.clone(), stop.clone()));
    }
    let clusters = sets.iter().map(|set| set.clusters.clone());
    ctx.metrics.count(
        clusters.collect(),
        ctx.backups.clone(),
        ctx.comparisons.clone(),
    );
    let sets = Arc::new(sets);
    watches.spawn(route(sets.clone(), triggers));
    watches.spawn(follow_role(ctx.clone(), sets.clone()));

    tokio::select! {
        () = stop.cancelled() => {}
        () = wait_for_sync(&sets) => {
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
async fn wait_for_sync(sets: &[WatchSet]) {
    let syncing = sets.iter().map(|set| set.syncing.wait());
    let mut syncing: FuturesUnordered<_> = syncing.collect();
    syncing.next().await;
    let others = async { while syncing.next().await.is_some() {} };
    if tokio::time::timeout(SYNC_TIMEOUT, others).await.is_err() {
        warn!("cannot read a watched namespace; continuing with the others");
    }
}

#[derive(Clone)]
struct WatchSet {
    scope: Option<String>,
    clusters: Store<TaskStoreCluster>,
    caches: Caches,
    /// Tracks required caches until they have synced. A partial cache would make existing objects look lost.
    syncing: TaskTracker,
    queue_tx: mpsc::Sender<Key>,
    /// The clusters that a lane is reconciling now.
    running: Arc<Mutex<BTreeSet<Key>>>,
}

impl WatchSet {
    fn lane(&self, key: &Key) -> Option<Lane> {
        Some(Lane::of(&*self.clusters.get(&reference(key))?))
    }

    fn running(&self) -> MutexGuard<'_, BTreeSet<Key>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Watches<'a> {
    client: &'a Client,
    scope: Option<String>,
    queue_tx: mpsc::Sender<Key>,
    syncing: TaskTracker,
    tasks: &'a mut JoinSet<()>,
}

impl Watches<'_> {
    fn all(mut self) -> WatchSet {
        // The controller reads clusters from kube's store. The extra cache only produces triggers.
        let (clusters, writer) = reflector::store();
        let strip = |cluster: &mut TaskStoreCluster| {
            if restores::handover::managers(cluster).is_none() {
                cluster.metadata.managed_fields = None;
            }
        };
        let events = self.events(watch_config()).modify(strip).reflect(writer);
        self.cache(events, drop, true);
        let caches = Caches {
            pods: self.ours(true),
            claims: self.ours(true),
            services: self.ours(true),
            accounts: self.ours(true),
            config_maps: self.ours(false),
            deployments: self.ours(false),
            budgets: self.ours(true),
            backups: self.cache(
                self.events::<TaskStoreBackup>(watch_config()),
                Packed::from,
                true,
            ),
            restores: self.cache(self.events(watch_config()), Arc::new, true),
            restores_elsewhere: Vec::new(),
            nodes: Nodes::default(),
        };
        self.syncing.close();
        // A namespace-scoped operator has no permission to read nodes.
        if self.scope.is_none() {
            self.nodes(caches.nodes.clone(), clusters.clone());
        }
        WatchSet {
            scope: self.scope,
            clusters,
            caches,
            syncing: self.syncing,
            queue_tx: self.queue_tx,
            running: Arc::default(),
        }
    }

    fn events<K: ClusterObject + Namespaced>(
        &self,
        config: watcher::Config,
    ) -> impl Events<K> + use<K> {
        watcher(within(self.client, self.scope.as_deref()), config).default_backoff()
    }

    fn ours<K: ClusterObject + Namespaced>(&mut self, is_needed: bool) -> Cache<Packed<K>> {
        let selector = names::without_app_pods(label::CLUSTER);
        let events = self.events::<K>(watch_config().labels(&selector));
        self.cache(events, Packed::from, is_needed)
    }

    /// Fills a cache from a watch. Reconciles wait for it to sync if it `is_needed`.
    fn cache<K: ClusterObject + Namespaced, V: Clone + Send + Sync + 'static>(
        &mut self,
        events: impl Events<K>,
        keep: fn(K) -> V,
        is_needed: bool,
    ) -> Cache<V> {
        let (cache, mut token) = (Cache::default(), is_needed.then(|| self.syncing.token()));
        let seen = cache.clone();
        let affected = move |event| {
            let affected = seen.apply(event, keep);
            token.take_if(|_| seen.is_synced());
            affected
        };
        self.tasks
            .spawn(enqueue_all(events, self.queue_tx.clone(), affected));
        cache
    }

    /// Watching nodes is optional, so nothing waits for this cache. Without it, leadership moves only when a pod
    /// terminates, and voters that share a node are not rebalanced.
    fn nodes(&mut self, nodes: Nodes, clusters: Store<TaskStoreCluster>) {
        let config = watch_config().page_size(NODES_PAGE);
        let events = watcher(Api::<Node>::all(self.client.clone()), config).default_backoff();
        let apply = move |event: watcher::Event<Node>| {
            let change = match &event {
                watcher::Event::Apply(node) | watcher::Event::Delete(node) => {
                    NodeChange::One(node.name_any())
                }
                _ => NodeChange::Any,
            };
            nodes.apply(event).then_some(change)
        };
        let changes = events.filter_map(move |event| {
            let event =
                event.inspect_err(|error| warn!(kind = "Node", %error, "watch interrupted"));
            ready(event.ok().and_then(&apply))
        });
        let queue_tx = self.queue_tx.clone();
        self.tasks
            .spawn(node_events::enqueue(changes, clusters, queue_tx));
    }
}

trait Events<K>: Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static {}
impl<K, S: Stream<Item = watcher::Result<watcher::Event<K>>> + Send + 'static> Events<K> for S {}

async fn enqueue_all<K: Resource<DynamicType = ()>>(
    events: impl Events<K>,
    queue_tx: mpsc::Sender<Key>,
    mut affected: impl FnMut(watcher::Event<K>) -> Vec<Key>,
) {
    let mut events = std::pin::pin!(events);
    while let Some(event) = events.next().await {
        match event.map(&mut affected) {
            Ok(clusters) => {
                for cluster in clusters {
                    let _ = queue_tx.send(cluster).await;
                }
            }
            Err(error) => warn!(kind = &*K::kind(&()), %error, "watch interrupted"),
        }
    }
}

/// Routes triggers from members to the queue of their cluster's namespace.
async fn route(sets: Arc<Vec<WatchSet>>, mut triggers: mpsc::Receiver<Key>) {
    while let Some(cluster) = triggers.recv().await {
        let is_here = |set: &&WatchSet| set.scope.as_ref().is_none_or(|scope| *scope == cluster.0);
        if let Some(set) = sets.iter().find(is_here) {
            let _ = set.queue_tx.send(cluster).await;
        }
    }
}

/// Follows the leader election. A new leader queues every cluster; a former one closes its connections to members.
async fn follow_role(ctx: Arc<Context>, sets: Arc<Vec<WatchSet>>) {
    let mut role = ctx.role.clone();
    loop {
        let now = *role.borrow_and_update();
        ctx.metrics.leads.set(i64::from(now == Role::Leading));
        match now {
            Role::Standby => ctx.stand_by(),
            Role::Leading => {
                ctx.take_over().await;
                for set in sets.iter() {
                    let clusters = Vec::from_iter(set.clusters.state().iter().map(|it| key(it)));
                    // A deleted cluster leaves its CA ConfigMap and pending backups behind.
                    let (cas, backups) = (&set.caches.config_maps, &set.caches.backups);
                    for cluster in [clusters, cas.clusters(), backups.clusters()].concat() {
                        let _ = set.queue_tx.send(cluster).await;
                    }
                }
            }
        }
        if role.changed().await.is_err() {
            return;
        }
    }
}

/// Passes each queued cluster to its lane, and announces it to the TaskStoreNamespace controller.
async fn dispatch(
    set: WatchSet,
    mut queue: mpsc::Receiver<Key>,
    queued: broadcast::Sender<Key>,
    changes: mpsc::Sender<Key>,
    routine: mpsc::Sender<Key>,
) {
    while let Some(keys) = next_batch(&mut queue).await {
        for key in keys {
            // The caches already have the change.
            let _ = queued.send(key.clone());
            let _ = match set.lane(&key) {
                Some(Lane::Changes) => changes.send(key).await,
                Some(Lane::Routine) | None => routine.send(key).await,
            };
        }
    }
}

/// Returns the clusters that are queued within `COALESCE` of the first, each once. kube's own debounce restarts with
/// every trigger, so it would never reconcile a cluster whose triggers do not pause.
async fn next_batch(queue: &mut mpsc::Receiver<Key>) -> Option<Vec<Key>> {
    let mut keys = vec![queue.recv().await?];
    tokio::time::sleep(COALESCE).await;
    keys.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(QUEUE));
    let mut seen = BTreeSet::new();
    keys.retain(|key| seen.insert(key.clone()));
    Some(keys)
}

/// Reconciles the clusters of one lane until `stop`, then finishes the running reconciles.
async fn run_lane(
    ctx: Arc<Context>,
    set: WatchSet,
    lane: Lane,
    mut queue: mpsc::Receiver<Key>,
    stop: CancellationToken,
) {
    let requests = stream::poll_fn(move |cx| queue.poll_recv(cx))
        .map(|key| Ok::<_, std::convert::Infallible>(reference(&key)))
        .take_until(stop.cancelled_owned());
    let (store, shared) = (set.clusters.clone(), set.clone());
    let run_one = move |cluster: Arc<TaskStoreCluster>, ctx: Arc<Context>| {
        Box::pin(reconcile_in(lane, shared.clone(), cluster, ctx))
    };
    let on_error = |cluster: Arc<TaskStoreCluster>, error: &Error, ctx: Arc<Context>| {
        let wait = ctx.memory(&key(&cluster), |memory| {
            memory.failures = memory.failures.saturating_add(1);
            backoff(memory.failures, BACKOFF_MIN, BACKOFF_MAX)
        });
        warn!(cluster = %cluster.name_any(), %error, retry_ms = wait.as_millis(), "reconcile failed");
        Requeue::requeue(wait)
    };
    let config = Config::default().concurrency(CONCURRENCY);
    let reconciles = applier(run_one, on_error, ctx.clone(), store, requests, config);
    let mut reconciles = std::pin::pin!(reconciles);
    while let Some(outcome) = reconciles.next().await {
        if let Err(ControllerError::ObjectNotFound(gone)) = outcome {
            let key = (gone.namespace.unwrap_or_default(), gone.name);
            ctx.forget(&key);
            tokio::spawn(clean_up(ctx.clone(), set.clone(), key));
        }
    }
}

/// Reconciles a cluster, unless it has moved to the other lane or is still running there.
async fn reconcile_in(
    lane: Lane,
    set: WatchSet,
    cluster: Arc<TaskStoreCluster>,
    ctx: Arc<Context>,
) -> Result<Requeue, Error> {
    let key = key(&cluster);
    set.syncing.wait().await;
    if Lane::of(&cluster) != lane {
        let _ = set.queue_tx.send(key).await;
        return Ok(Requeue::await_change());
    }
    if !set.running().insert(key.clone()) {
        return Ok(Requeue::requeue(COALESCE));
    }
    let next = reconcile(cluster, ctx.clone(), set.caches.clone()).await;
    set.running().remove(&key);
    if next.is_ok() {
        ctx.memory(&key, |memory| memory.failures = 0);
    }
    if set.lane(&key).is_none() {
        // The other lane may have forgotten the deleted cluster before this reconcile ended.
        let _ = set.queue_tx.send(key).await;
    }
    next
}

fn reference((namespace, name): &Key) -> ObjectRef<TaskStoreCluster> {
    ObjectRef::new(name).within(namespace)
}

/// Deletes the CA ConfigMap of a missing cluster and fails its pending backups, after a grace period in which the
/// cluster may still be created.
async fn clean_up(ctx: Arc<Context>, set: WatchSet, key: Key) {
    let caches = &set.caches;
    set.syncing.wait().await;
    if !ctx.leads() || set.clusters.get(&reference(&key)).is_some() {
        return;
    }
    let cleared = async {
        orphans::delete_ca(&ctx.client, caches, &key).await?;
        orphans::fail_backups(&ctx.client, caches, &key, clock::now()).await
    };
    let wait = cleared.await.unwrap_or_else(|error| {
        debug!(%error, "failed to clean up after a deleted cluster");
        Some(BACKOFF_MAX)
    });
    if let Some(wait) = wait {
        tokio::time::sleep(wait).await;
        let _ = set.queue_tx.send(key).await;
    }
}
