//! Holds the simulated nodes and members of every cluster on the API server, and wakes them when its objects
//! change.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use crds::names::label;
use crds::{MemberId, TaskStoreCluster, names};
use futures::StreamExt;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::PartialObjectMeta;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::effects::Effects;
use crate::fleet::Group;
use crate::members::{self, SimulatedMember};
use crate::site::Site;

type Key = (String, String);

pub struct Stage {
    pub client: Client,
    sites: Mutex<HashMap<Key, Arc<Site>>>,
    /// The effects that are counted, by the namespace of the operator.
    counted: Mutex<HashMap<String, Arc<Effects>>>,
    connections: AtomicUsize,
}

impl Stage {
    pub async fn open(client: Client) -> Result<Arc<Self>> {
        let stage = Arc::new(Self {
            client,
            sites: Mutex::default(),
            counted: Mutex::default(),
            connections: AtomicUsize::default(),
        });
        tokio::spawn(stage.clone().watch::<TaskStoreCluster>(false));
        tokio::spawn(stage.clone().watch::<Pod>(true));
        tokio::spawn(stage.clone().watch::<PersistentVolumeClaim>(true));
        tokio::spawn(stage.clone().watch::<PodDisruptionBudget>(false));
        members::sync_streams(stage.clone()).await?;
        Ok(stage)
    }

    pub fn site(&self, namespace: &str, name: &str) -> Arc<Site> {
        self.open_site(namespace, name, None)
    }

    /// Places a cluster on the nodes of a group. Call it before the cluster exists.
    pub fn add_to(&self, group: Group, namespace: &str, name: &str) -> Arc<Site> {
        self.open_site(namespace, name, Some(group))
    }

    /// Returns how many connections were made to members.
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    fn open_site(&self, namespace: &str, name: &str, group: Option<Group>) -> Arc<Site> {
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        let open = || Site::open(self.client.clone(), namespace.clone(), name.clone(), group);
        let key = (namespace.clone(), name.clone());
        lock(&self.sites).entry(key).or_insert_with(open).clone()
    }

    pub fn count(&self, namespace: &str, effects: Arc<Effects>) {
        lock(&self.counted).insert(namespace.to_owned(), effects);
    }

    /// Returns the member with this TLS server name, like `m1.i1.<cluster id>.taskstore`.
    pub fn simulated(&self, server_name: &str) -> Result<SimulatedMember> {
        self.connections.fetch_add(1, Ordering::Relaxed);
        let unknown = || format!("{server_name} is nobody's");
        let mut parts = server_name.split('.');
        let mut number = |letter| parts.next()?.strip_prefix(letter)?.parse::<u32>().ok();
        let (n, incarnation) = (number('m'), number('i'));
        let cluster_id = parts.next().with_context(unknown)?;
        let incarnation = incarnation.and_then(|known| u16::try_from(known).ok());
        let member = MemberId::new(incarnation.with_context(unknown)?, n.with_context(unknown)?);
        debug_assert_eq!(names::member_tls_name(cluster_id, member), server_name);
        let sites = lock(&self.sites);
        let site = sites
            .values()
            .find(|site| site.cluster_id() == Some(cluster_id));
        let site = site.with_context(unknown)?.clone();
        let effects = lock(&self.counted).get(&site.namespace).cloned();
        Ok(SimulatedMember {
            site,
            member,
            effects,
        })
    }

    /// A benchmark's sites follow only the kinds that nodes react to, to spare the API server.
    async fn watch<K>(self: Arc<Self>, nodes_react: bool)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    {
        let objects = Api::<PartialObjectMeta<K>>::all(self.client.clone());
        let objects = watcher(objects, watcher::Config::default());
        let mut objects = std::pin::pin!(objects.default_backoff().touched_objects());
        while let Some(object) = objects.next().await {
            let Ok(object) = object else { continue };
            let namespace = object.namespace().unwrap_or_default();
            let own = object.name_any();
            // The objects of a cluster name it in a label. All others are ignored.
            let cluster = match object.labels().get(label::CLUSTER) {
                Some(cluster) => cluster,
                None if K::kind(&()) == TaskStoreCluster::kind(&()) => &own,
                None => continue,
            };
            let site = self.site(&namespace, cluster);
            if nodes_react || site.group.is_none() {
                site.wake();
            }
        }
    }
}

fn lock<T>(map: &Mutex<T>) -> MutexGuard<'_, T> {
    map.lock().unwrap_or_else(PoisonError::into_inner)
}
