//! State that all reconciles share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crds::TaskStoreCluster;
use taskstore_api::admin::ClientTls;
use tokio::sync::{mpsc, watch};

use crate::authorities::Authorities;
use crate::by_cluster::ByCluster;
use crate::clients::backups::Orders;
use crate::clients::issuer::SignerClient;
use crate::clients::members::Members;
use crate::events::Events;
use crate::leadership::Role;
use crate::metrics::Metrics;
use crate::world::{Answers, Credentials, Key, Lives, key, uid};

pub struct Context {
    pub client: kube::Client,
    pub members: Arc<Members>,
    pub orders: Arc<Orders>,
    pub metrics: Metrics,
    pub events: Events,
    pub role: watch::Receiver<Role>,
    /// Image for clusters that do not set `spec.image`.
    pub default_image: String,
    pub lives: Lives,
    pub signer: SignerClient,
    /// Whether the watch caches have synced.
    pub is_ready: AtomicBool,
    held: Arc<ByCluster<Held>>,
}

/// What no watch reports about a cluster, mostly its Secrets. Losing this only repeats a few requests.
#[derive(Default)]
pub struct Held {
    /// Detects a recreated cluster, which has different Secrets.
    pub cluster_uid: String,
    pub facts: Credentials,
    pub answers: Answers,
    /// `spec.access.revoked` at the last refresh of the token signing keys.
    pub revoked: Option<String>,
    pub authorities: Option<Authorities>,
    /// Client certificate and CA bundle for the members' admin ports.
    pub tls: Option<ClientTls>,
    /// Generation of the last spec whose pod the API server accepted in a dry run.
    pub proven_generation: Option<i64>,
    /// The resourceVersion that our last status update replaced. A reconcile that still sees it has a stale cache.
    pub replaced_version: Option<String>,
    /// The namespace is terminating. That is final, so later reconciles do nothing.
    pub namespace_ends: bool,
    /// Members have reported or failed to connect since this process became leader.
    pub has_listened: bool,
    /// Consecutive failed reconciles.
    pub failures: u32,
}

impl Context {
    /// `name` identifies this process in Events. Clusters sent to `trigger` are queued for a reconcile.
    pub fn new(
        client: kube::Client,
        name: String,
        role: watch::Receiver<Role>,
        news: mpsc::Sender<Key>,
        default_image: String,
        lives: Lives,
    ) -> Self {
        Self {
            members: Members::new(news.clone()),
            orders: Orders::new(news.clone()),
            metrics: Metrics::default(),
            events: Events::new(client.clone(), name),
            client,
            role,
            default_image,
            lives,
            signer: SignerClient::default(),
            is_ready: AtomicBool::new(false),
            held: ByCluster::new(news),
        }
    }

    pub fn leads(&self) -> bool {
        *self.role.borrow() == Role::Leading
    }

    /// Resets the in-memory state if the cluster was recreated. Returns whether the namespace is terminating.
    pub fn renew(&self, cluster: &TaskStoreCluster) -> bool {
        self.held(&key(cluster), |held| {
            if held.cluster_uid != uid(cluster) {
                self.orders.all().remove(&key(cluster));
                *held = Held::default();
                held.cluster_uid = uid(cluster).to_owned();
            }
            held.namespace_ends
        })
    }

    pub fn held<T>(&self, key: &Key, read: impl FnOnce(&mut Held) -> T) -> T {
        self.held.with(key, read)
    }

    /// Drops cached Secrets and token signing keys, because the previous leader may have seen newer ones.
    pub async fn take_over(&self) {
        self.held.all().clear();
        self.signer.forget().await;
    }

    /// Closes all streams and backup requests. A standby keeps only its watches.
    pub fn stand_by(&self) {
        self.members.all().clear();
        self.orders.all().clear();
    }

    /// Drops a deleted cluster's state, which closes its streams and backup requests.
    pub fn forget(&self, key: &Key) {
        self.members.all().remove(key);
        self.orders.all().remove(key);
        self.held.all().remove(key);
    }
}
