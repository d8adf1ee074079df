//! Watches Kubernetes objects, and queues a pass for the cluster that a change belongs to.
//!
//! ```text
//!  TaskStoreCluster ────────────────────────┐
//!  Pods, PVCs, Services, CAs, … ──label───▶ ├──▶ queue, one entry a cluster ──▶ reconcile
//!  TaskStoreBackups ──spec.cluster────────▶ │
//!  TaskStoreRestores ──spec.cluster.name──▶ │
//!  members' status streams, orders ────────▶│
//!  Nodes that changed ──────all clusters──▶ │
//!  leadership gained ──────────────────────▶┘
//! ```
//!
//! There is one set of watches per namespace, or one for all namespaces: an install with Roles only may not
//! watch the whole Kubernetes cluster. Owned objects are found by label, because retained volumes have no
//! owner. A standby fills its caches and does nothing else, so that it can take over at once.

use std::sync::Arc;
use std::time::Duration;

use crds::names::label;
use crds::{TaskStoreBackup, TaskStoreCluster, TaskStoreRestore};
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    ConfigMap, Node, PersistentVolumeClaim, Pod, Service, ServiceAccount,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::runtime::controller::{Action as Requeue, Config, Error as ControllerError, applier};
use kube::runtime::reflector;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, ResourceExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::backoff::backoff;
use crate::clients::api_server::watching;
use crate::clients::objects::{Namespaced, within};
use crate::context::Context;
use crate::error::Error;
use crate::leadership::Role;
use crate::observe::{Cache, Caches, ClusterRef, Nodes, OfCluster, Packed};
use crate::reconcile::reconcile;
use crate::world::{Key, key};
use crate::{orphans, restores};

/// Joins a burst of events into one pass. The delay is short, because a bootstrap takes some twenty passes in
/// a row.
const DEBOUNCE: Duration = Duration::from_millis(10);
/// Caps the passes that one set of watches runs at the same time. A pass mostly waits for the API server.
const CONCURRENCY: u16 = 16;
/// Capacity of the queue of clusters to reconcile. A full queue makes the watches wait; no wake-up is
/// dropped.
const QUEUE: usize = 4_096;
/// Nodes per list request. A Node object is large and little of it is kept, so small pages save memory.
const NODES_PAGE: u32 = 50;
const FILL_RECHECK: Duration = Duration::from_millis(100);
/// How long a namespace that cannot be read may delay the readiness of this process.
const FILL_PATIENCE: Duration = Duration::from_secs(20);
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Time that passes in flight get to finish after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
type Waker = mpsc::Sender<ClusterRef>;
/// The namespaces to manage. An empty list means all.
pub type Namespaces = Vec<String>;

/// Reconciles clusters until `stop`. Calls `filled` once, when the caches have been filled.
pub async fn run(
    ctx: Arc<Context>,
    namespaces: Namespaces,
    members_wake: mpsc::Receiver<Key>,
    stop: CancellationToken,
    filled: impl FnOnce() + Send,
) {
    let scopes = match namespaces.is_empty() {
        true => vec![None],
        false => namespaces.into_iter().map(Some).collect(),
    };
    let mut watches = JoinSet::new();
    let mut appliers = JoinSet::new();
    let (mut areas, mut queues) = (Vec::new(), Vec::new());
    for scope in scopes {
        let (waker, queue) = mpsc::channel(QUEUE);
        let watches = Watches {
            client: &ctx.client,
            scope: scope.as_deref(),
            waker: &waker,
            tasks: &mut watches,
        };
        let caches = watches.all();
        queues.push(queue);
        areas.push(Area {
            scope,
            caches,
            waker,
        });
    }
    let others = areas.iter().map(|area: &Area| area.caches.restores.clone());
    let others: Vec<_> = others.collect();
    for (at, (area, queue)) in areas.iter_mut().zip(queues).enumerate() {
        area.caches.restores_elsewhere = others.clone();
        area.caches.restores_elsewhere.remove(at);
        appliers.spawn(work(ctx.clone(), area.clone(), queue, stop.clone()));
        appliers.spawn(restores::run(ctx.clone(), area.scope.clone(), stop.clone()));
    }
    let clusters = areas.iter().map(|area| area.caches.clusters.store.clone());
    ctx.metrics.count(clusters.collect());
    let areas = Arc::new(areas);
    watches.spawn(route(areas.clone(), members_wake));
    watches.spawn(follow_role(ctx.clone(), areas.clone()));

    tokio::select! {
        () = stop.cancelled() => {}
        () = filled_in_time(&areas) => {
            filled();
            stop.cancelled().await;
        }
    }
    let finished = async { while appliers.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_TIMEOUT, finished).await.is_err() {
        warn!("passes in flight were cut off; the next operator picks them up");
    }
    ctx.members.forget_all();
    ctx.orders.forget_all();
}

/// Waits until the caches of one namespace are filled, then up to `FILL_PATIENCE` for the others. A namespace
/// that is gone, or that this process may not read, must not keep the rest from being managed.
async fn filled_in_time(areas: &[Area]) {
    let filling = areas.iter().map(|area| area.caches.filled());
    let mut filling: FuturesUnordered<_> = filling.collect();
    filling.next().await;
    let others = async { while filling.next().await.is_some() {} };
    if tokio::time::timeout(FILL_PATIENCE, others).await.is_err() {
        warn!("a watched namespace cannot be read; the others are looked after");
    }
}

/// One set of watches with its caches, and the queue that it feeds.
#[derive(Clone)]
struct Area {
    scope: Option<String>,
    caches: Caches,
    waker: Waker,
}

impl Caches {
    /// Waits until all caches are filled. A half-filled cache would make existing objects look lost.
    async fn filled(&self) {
        filled(&self.clusters).await;
        filled(&self.pods).await;
        filled(&self.claims).await;
        filled(&self.services).await;
        filled(&self.accounts).await;
        filled(&self.budgets).await;
        filled(&self.backups).await;
        filled(&self.restores).await;
    }
}

/// Waits until one cache is filled. A store wakes only the last of its waiters, so each one also polls.
async fn filled<K: OfCluster>(cache: &Cache<K>) {
    // `wait_until_ready` fails only if the watch has ended, which happens only at shutdown.
    while tokio::time::timeout(FILL_RECHECK, cache.store.wait_until_ready())
        .await
        .is_err()
    {}
}

/// Starts the watches of one namespace, or of all.
struct Watches<'a> {
    client: &'a Client,
    scope: Option<&'a str>,
    waker: &'a Waker,
    tasks: &'a mut JoinSet<()>,
}

impl Watches<'_> {
    fn all(mut self) -> Caches {
        let (all, ours) = (watching, || watching().labels(label::CLUSTER));
        let pods = self.kind::<Pod, _>(ours());
        let nodes = match self.scope {
            None => self.nodes(pods.clone()),
            // An operator that is limited to some namespaces has no right to read nodes.
            Some(_) => Nodes::default(),
        };
        Caches {
            clusters: self.kind::<TaskStoreCluster, _>(all()),
            pods,
            claims: self.kind::<PersistentVolumeClaim, _>(ours()),
            services: self.kind::<Service, _>(ours()),
            accounts: self.kind::<ServiceAccount, _>(ours()),
            config_maps: self.kind::<ConfigMap, _>(ours()),
            budgets: self.kind::<PodDisruptionBudget, _>(ours()),
            backups: self.kind::<TaskStoreBackup, _>(all()),
            restores: self.kind::<TaskStoreRestore, _>(all()),
            restores_elsewhere: Vec::new(),
            nodes,
        }
    }

    /// Watches nodes, which is optional, so nothing waits for this cache. Without the right to read nodes,
    /// members hand over leadership only when their pods are told to end, and voters that share a node stay
    /// there.
    fn nodes(&mut self, pods: Cache<Packed<Pod>>) -> Nodes {
        let nodes = Nodes::default();
        let config = watching().page_size(NODES_PAGE);
        let events = watcher(Api::<Node>::all(self.client.clone()), config).default_backoff();
        let seen = nodes.clone();
        let woken = move |event| match seen.note(event) {
            true => pods.clusters(),
            false => Vec::new(),
        };
        let waker = self.waker.clone();
        self.tasks.spawn(wake_all("Node", events, waker, woken));
        nodes
    }

    /// Watches one kind, and caches each object as a `P`: unchanged or packed.
    fn kind<K, P>(&mut self, config: watcher::Config) -> Cache<P>
    where
        P: OfCluster + From<K> + Send + Sync,
        K: OfCluster + Namespaced + Send + Sync,
    {
        let api: Api<K> = within(self.client, self.scope);
        let (store, writer) = reflector::store();
        let cache = Cache::over(store);
        let events = watcher(api, config).map_ok(|event| {
            kept(event, |mut object: K| {
                object.meta_mut().managed_fields = None;
                object.slim();
                // A parsed object has spare capacity. Its clone has none, so the cache takes less memory.
                P::from(object.clone())
            })
        });
        let events = reflector::reflector(writer, events.default_backoff());
        let (seen, waker) = (cache.clone(), self.waker.clone());
        self.tasks.spawn(async move {
            wake_all(&P::kind(&()), events, waker, |event| seen.note(&event)).await;
        });
        cache
    }
}

/// Queues the clusters that each event wakes.
async fn wake_all<E>(
    kind: &str,
    events: impl Stream<Item = Result<E, watcher::Error>>,
    waker: Waker,
    woken: impl Fn(E) -> Vec<ClusterRef>,
) {
    let mut events = std::pin::pin!(events);
    while let Some(event) = events.next().await {
        match event.map(&woken) {
            Ok(clusters) => {
                for cluster in clusters {
                    let _ = waker.send(cluster).await;
                }
            }
            Err(error) => warn!(kind, %error, "watch interrupted"),
        }
    }
}

fn kept<K, P>(event: watcher::Event<K>, keep: impl FnOnce(K) -> P) -> watcher::Event<P> {
    match event {
        watcher::Event::Apply(object) => watcher::Event::Apply(keep(object)),
        watcher::Event::Delete(object) => watcher::Event::Delete(keep(object)),
        watcher::Event::InitApply(object) => watcher::Event::InitApply(keep(object)),
        watcher::Event::Init => watcher::Event::Init,
        watcher::Event::InitDone => watcher::Event::InitDone,
    }
}

/// Queues the cluster of each member that has news, in the area of its namespace.
async fn route(areas: Arc<Vec<Area>>, mut news: mpsc::Receiver<Key>) {
    while let Some((namespace, name)) = news.recv().await {
        let mut areas = areas.iter();
        let is_here = |area: &&Area| area.scope.as_ref().is_none_or(|scope| *scope == namespace);
        if let Some(area) = areas.find(is_here) {
            let cluster = ClusterRef::new(&name).within(&namespace);
            let _ = area.waker.send(cluster).await;
        }
    }
}

/// Follows the leader election. A new leader queues every cluster; a former one closes its streams and
/// orders.
async fn follow_role(ctx: Arc<Context>, areas: Arc<Vec<Area>>) {
    let mut role = ctx.role.clone();
    loop {
        let now = *role.borrow_and_update();
        ctx.metrics.leads(now == Role::Leading);
        match now {
            Role::Standby => {
                ctx.members.forget_all();
                ctx.orders.forget_all();
            }
            Role::Leading => {
                ctx.forget_secrets();
                ctx.signer.forget().await;
                for area in areas.iter() {
                    let caches = &area.caches;
                    // A deleted cluster leaves its published CA, and backups that wait for it.
                    let left = [caches.config_maps.clusters(), caches.backups.clusters()];
                    let all = [caches.clusters.clusters()].into_iter().chain(left);
                    for cluster in all.flatten() {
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

/// Reconciles the clusters in the queue until `stop`, then finishes the passes in flight.
async fn work(
    ctx: Arc<Context>,
    area: Area,
    mut queue: mpsc::Receiver<ClusterRef>,
    stop: CancellationToken,
) {
    let requests = stream::poll_fn(move |cx| queue.poll_recv(cx))
        .map(Ok::<_, std::convert::Infallible>)
        .take_until(stop.cancelled_owned());
    let store = area.caches.clusters.store.clone();
    let caches = area.caches.clone();
    let run_one = move |cluster: Arc<TaskStoreCluster>, ctx: Arc<Context>| {
        let caches = caches.clone();
        Box::pin(async move {
            caches.filled().await;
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
        warn!(cluster = %cluster.name_any(), %error, retry_ms = wait.as_millis(), "pass failed");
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

/// Deletes the published CA of a cluster that does not exist, and fails its open backups. They get a grace period,
/// because the cluster may be created shortly after them.
async fn clear_up(ctx: Arc<Context>, area: Area, key: Key) {
    let caches = &area.caches;
    caches.filled().await;
    let cluster = ClusterRef::new(&key.1).within(&key.0);
    if !ctx.leads() || caches.clusters.store.get(&cluster).is_some() {
        return;
    }
    let cleared = async {
        orphans::delete_ca(&ctx.client, caches, &key).await?;
        orphans::give_up(&ctx.client, caches, &key, Timestamp::now()).await
    };
    let wait = cleared.await.unwrap_or_else(|error| {
        debug!(%error, "what a cluster has left is not cleared up");
        Some(BACKOFF_MAX)
    });
    if let Some(wait) = wait {
        tokio::time::sleep(wait).await;
        let _ = area.waker.send(cluster).await;
    }
}
