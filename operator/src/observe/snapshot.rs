//! Builds `Observed` for one cluster from the watch caches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crds::cluster::{AccessMode, Spread};
use crds::job::Job;
use crds::names;
use crds::{TaskStoreBackup, TaskStoreCluster, TaskStoreRestore};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{Client, ResourceExt};

use super::cache::Cache;
use super::in_place::in_place;
use super::kinds::Packed;
use super::nodes::Nodes;
use super::{app_pods, objects, secrets};
use crate::clients::objects::Namespace;
use crate::clock;
use crate::resources;
use crate::world::{
    Backups, Observed, Pod, PodPhase, Restore, SecretPoll, cluster_name, identity, job, key,
    recorded, uid,
};

#[derive(Clone, Default)]
pub struct Caches {
    pub pods: Cache<Packed<core::Pod>>,
    pub claims: Cache<Packed<core::PersistentVolumeClaim>>,
    pub services: Cache<Packed<core::Service>>,
    pub accounts: Cache<Packed<core::ServiceAccount>>,
    /// Nothing waits for this cache, because the operator may not be allowed to watch ConfigMaps.
    pub config_maps: Cache<Packed<core::ConfigMap>>,
    /// Nor for this one.
    pub deployments: Cache<Packed<Deployment>>,
    pub budgets: Cache<Packed<PodDisruptionBudget>>,
    pub backups: Cache<Packed<TaskStoreBackup>>,
    pub restores: Cache<Arc<TaskStoreRestore>>,
    /// Restores in the other watched namespaces, if each namespace has its own watches. Any of them may read
    /// the backups of this one.
    pub restores_elsewhere: Vec<Cache<Arc<TaskStoreRestore>>>,
    /// This cache stays empty where the operator may not watch nodes.
    pub nodes: Nodes,
}

/// Builds the observed state from the caches and from `known`, which holds what this process remembers.
///
/// Some things come from the API server instead: the pods and PVCs of a cluster without a recorded identity, because a
/// stale cache must not make it look new; user-provided Secrets; the TaskStoreRestore of a new cluster; and a Deployment
/// that the cache lacks.
pub async fn observe(
    client: &Client,
    caches: &Caches,
    cluster: &TaskStoreCluster,
    mut known: Observed,
) -> Result<Observed, kube::Error> {
    let (name, uid, identity) = (cluster_name(cluster), uid(cluster), identity(cluster));
    let (own, namespace) = (key(cluster), Namespace::of(client, cluster));
    let (claims, pods) = match identity {
        Some(_) => (caches.claims.read_all(&own), caches.pods.read_all(&own)),
        None => tokio::try_join!(namespace.listed(name), namespace.listed(name))?,
    };
    let volumes = claims.iter().filter_map(|it| objects::volume(it, uid));
    let test_name = names::drill(name);
    let mut tests = pods.iter().filter(|pod| pod.name_any() == test_name);
    let restore_test = tests.find_map(|pod| super::restore_test::read(pod, uid));
    let on_excluded_nodes = caches.nodes.excluded_members(cluster, &pods);
    let pods = pods.iter().filter_map(|pod| objects::pod(pod, uid));
    // Kubernetes copies a node's zone label to its pods only since 1.35.
    let pods = pods.map(|mut pod| {
        pod.zone = pod.zone.or_else(|| caches.nodes.zone(pod.node.as_ref()?));
        pod
    });
    let pods: BTreeMap<String, Pod> = pods.map(|pod| (pod.name.clone(), pod)).collect();
    let published = caches.config_maps.is_synced().then(|| {
        let found = caches.config_maps.read(&own, &names::ca_config_map(name));
        found.map_or_else(Vec::new, |found| objects::published(&found, cluster))
    });
    let seen = SecretPoll::of(cluster, pods.values(), published.as_ref(), clock::now());
    let credentials = &mut known.credentials;
    let read = credentials.read.as_ref();
    credentials.is_stale = read.is_none_or(|read| read.is_outdated(&seen));
    let is_due = credentials.is_stale || pods.values().any(|pod| pod.phase == PodPhase::Pending);
    secrets::validate(namespace, cluster, credentials, is_due).await?;
    let nodes = pods.values().filter_map(|pod| pod.node.as_deref());
    let nodes: Vec<&str> = nodes.collect();
    // An evicted member's new pod has no node.
    let last_nodes = recorded(cluster)
        .members
        .iter()
        .filter_map(|it| it.node.as_deref());
    let leaving = last_nodes
        .chain(nodes.iter().copied())
        .filter(|node| caches.nodes.is_leaving(node));
    let draining_nodes = leaving.map(str::to_owned).collect();
    let old_nodes = old_nodes(client, &caches.nodes, &nodes, cluster).await;
    let common = || resources::pod::common(cluster);
    let is_spread = cluster.spec.scheduling.spread == Spread::Required;
    let has_zones = is_spread && caches.nodes.have_zones(&common());
    let free_node = caches.nodes.free(&nodes, common);
    let free_zones = caches.nodes.free_zones(&recorded(cluster).members, common);
    let elsewhere = caches.restores_elsewhere.iter();
    let all_restores = elsewhere.chain([&caches.restores]);
    let all_restores: Vec<_> = all_restores.flat_map(|cache| cache.all()).collect();
    let mut backups = Backups::of(cluster, &caches.backups.read_all(&own), &all_restores);
    // An unknown restore in a namespace that cannot be watched may be reading any backup, so pruning waits until that
    // cache has synced.
    backups.is_any_in_use |= !caches.restores_elsewhere.iter().all(Cache::is_synced);
    let service = |wanted: core::Service| {
        let found = caches.services.read(&own, &wanted.name_any())?;
        let published_by = app_pods::unready_published_by(&found);
        Some((objects::singleton(&found, &wanted, cluster), published_by))
    };
    let (client_service, published_by) = service(resources::service::clients(cluster)).unzip();
    let wanted = resources::service_account::build(cluster);
    let account = caches.accounts.read(&own, &wanted.name_any());
    let budget = caches.budgets.read(&own, &names::disruption_budget(name));
    Ok(Observed {
        cluster_id: identity.map(|identity| identity.cluster_id.clone()),
        volumes: volumes.map(|it| (it.name.clone(), it)).collect(),
        pods,
        app_pods: app_pods::observe(namespace, &caches.deployments, cluster).await,
        client_service,
        unready_published_by: published_by.unwrap_or_default(),
        peer_service: service(resources::service::peers(cluster)).map(|it| it.0),
        account: account.map(|it| objects::singleton(&it, &wanted, cluster)),
        published,
        budget: budget.map(|it| objects::budget(&it, cluster, known.is_any_fenced())),
        draining_nodes,
        old_nodes,
        has_zones,
        free_node,
        free_zones,
        on_excluded_nodes,
        backups,
        restore: restore(namespace, cluster).await?,
        in_place: in_place(cluster, &caches.restores.of(&own)),
        restore_test,
        ..known
    })
}

/// Returns the nodes older than Kubernetes 1.32, if that affects this spec. Their kubelets ignore sidecar image
/// changes, and leave many ReadWriteOncePod volumes owned by root.
async fn old_nodes(
    client: &Client,
    nodes: &Nodes,
    used: &[&str],
    cluster: &TaskStoreCluster,
) -> BTreeSet<String> {
    let spec = &cluster.spec;
    let mut old = BTreeSet::new();
    if spec.template.is_some() || spec.storage.access_mode == AccessMode::ReadWriteOncePod {
        for node in used {
            if nodes.minor(node, client).await.is_some_and(|it| it < 32) {
                old.insert((*node).to_owned());
            }
        }
    }
    old
}

/// Reads the TaskStoreRestore in `spec.restoredBy`, until the restore has finished. A recovery has none.
async fn restore(
    namespace: Namespace<'_>,
    cluster: &TaskStoreCluster,
) -> kube::Result<Option<Restore>> {
    let has_begun = identity(cluster).is_some() && !matches!(job(cluster), Some(Job::Restore(_)));
    let Some(name) = cluster.spec.restored_by.as_ref().filter(|_| !has_begun) else {
        return Ok(Restore::of_standby(cluster));
    };
    let found = namespace.api().get_opt(name).await?;
    Ok(Some(objects::restore(found.as_ref(), cluster)))
}
