//! State that all reconciles share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crds::TaskStoreCluster;
use taskstore_wire::admin::ClientTls;
use tokio::sync::{mpsc, watch};

use crate::authorities::Authorities;
use crate::by_cluster::ByCluster;
use crate::clients::backups::BackupClient;
use crate::clients::comparisons::Comparisons;
use crate::clients::issuer::IssuerClient;
use crate::clients::members::Members;
use crate::events::Events;
use crate::leadership::Role;
use crate::metrics::Metrics;
use crate::status::Debounce;
use crate::world::{
    CertLifetimes, ClusterDomain, Credentials, Key, Responses, Templates, key, uid,
};

pub struct Context {
    pub client: kube::Client,
    pub members: Arc<Members>,
    pub comparisons: Arc<Comparisons>,
    pub backups: Arc<BackupClient>,
    pub metrics: Metrics,
    pub events: Events,
    pub role: watch::Receiver<Role>,
    pub default_image: String,
    pub lifetimes: CertLifetimes,
    pub cluster_domain: ClusterDomain,
    pub issuer: IssuerClient,
    /// Whether the watch caches have synced.
    pub is_ready: AtomicBool,
    memory: Arc<ByCluster<ClusterMemory>>,
}

/// What no watch reports about a cluster, mostly its Secrets. Losing this only repeats a few requests.
#[derive(Default)]
pub struct ClusterMemory {
    /// Detects a recreated cluster, which has different Secrets.
    pub cluster_uid: String,
    pub credentials: Credentials,
    pub responses: Responses,
    /// `None` until they are read.
    pub templates: Option<Templates>,
    /// `spec.access.revoked` at the last refresh of the token signing keys.
    pub revoked: Option<String>,
    pub authorities: Option<Authorities>,
    /// Client certificate and CA bundle for the members' admin ports.
    pub tls: Option<ClientTls>,
    /// Generation of the last spec whose pod the API server accepted in a dry run.
    pub verified_generation: Option<i64>,
    /// The resourceVersion that our last status update replaced. A reconcile that still sees it has a stale cache.
    pub replaced_version: Option<String>,
    /// The namespace is terminating. That is final, so later reconciles do nothing.
    pub is_namespace_terminating: bool,
    /// Members have reported or failed to connect since this process became leader.
    pub has_first_reports: bool,
    pub debounce: Debounce,
    pub failures: u32,
}

impl Context {
    /// `name` identifies this process in Events. Clusters sent to `trigger` are queued for a reconcile.
    pub fn new(
        client: kube::Client,
        name: String,
        role: watch::Receiver<Role>,
        trigger: mpsc::Sender<Key>,
        default_image: String,
        lifetimes: CertLifetimes,
    ) -> Self {
        Self {
            members: Members::new(trigger.clone()),
            comparisons: Comparisons::new(trigger.clone()),
            backups: BackupClient::new(trigger.clone()),
            metrics: Metrics::default(),
            events: Events::new(client.clone(), name),
            client,
            role,
            default_image,
            lifetimes,
            cluster_domain: ClusterDomain::default(),
            issuer: IssuerClient::default(),
            is_ready: AtomicBool::new(false),
            memory: ByCluster::new(trigger),
        }
    }

    pub fn leads(&self) -> bool {
        *self.role.borrow() == Role::Leading
    }

    /// Resets the in-memory state if the cluster was recreated. Returns whether the namespace is terminating.
    pub fn reset_if_recreated(&self, cluster: &TaskStoreCluster) -> bool {
        self.memory(&key(cluster), |memory| {
            if memory.cluster_uid != uid(cluster) {
                self.backups.all().remove(&key(cluster));
                self.comparisons.all().remove(&key(cluster));
                *memory = ClusterMemory::default();
                memory.cluster_uid = uid(cluster).to_owned();
            }
            memory.is_namespace_terminating
        })
    }

    pub fn memory<T>(&self, key: &Key, read: impl FnOnce(&mut ClusterMemory) -> T) -> T {
        self.memory.with(key, read)
    }

    /// For calls that outlast a reconcile.
    pub fn shared_memory(&self) -> Arc<ByCluster<ClusterMemory>> {
        self.memory.clone()
    }

    /// Drops cached Secrets and token signing keys, because the previous leader may have seen newer ones.
    pub async fn take_over(&self) {
        self.memory.all().clear();
        self.issuer.forget().await;
    }

    /// Closes all streams and backup requests. A standby keeps only its watches.
    pub fn stand_by(&self) {
        self.members.all().clear();
        self.comparisons.all().clear();
        self.backups.all().clear();
    }

    /// Drops a deleted cluster's state, which closes its streams and backup requests.
    pub fn forget(&self, key: &Key) {
        self.members.all().remove(key);
        self.comparisons.all().remove(key);
        self.backups.all().remove(key);
        self.memory.all().remove(key);
    }
}
