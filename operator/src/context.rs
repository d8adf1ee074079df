//! State that all passes of this process share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crds::TaskStoreCluster;
use taskstore_api::admin::ClientTls;
use tokio::sync::{mpsc, watch};

use crate::authorities::Authorities;
use crate::by_cluster::ByCluster;
use crate::clients::members::Members;
use crate::clients::orders::Orders;
use crate::clients::signer::SignerClient;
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
    /// Lifetimes of certificates.
    pub lives: Lives,
    pub signer: SignerClient,
    /// Whether the caches of the watches have been filled.
    pub is_ready: AtomicBool,
    held: Arc<ByCluster<Held>>,
}

/// The facts about one cluster that no watch reports, mostly about its Secrets. If they are
/// lost, a few requests are repeated.
#[derive(Default)]
pub struct Held {
    /// UID of the cluster that the facts belong to. A later cluster of the same name has other Secrets.
    pub cluster_uid: String,
    pub facts: Credentials,
    pub answers: Answers,
    /// `spec.access.revoked` when the API server was last asked for the keys of tokens because of it.
    pub revoked: Option<String>,
    pub authorities: Option<Authorities>,
    /// Client certificate and CA bundle for the members' admin ports.
    pub tls: Option<ClientTls>,
    /// Generation of the last spec whose pod the API server accepted in a dry run.
    pub proven_generation: Option<i64>,
    /// The resourceVersion that our last status update replaced. A pass that still sees it has a stale cache.
    pub replaced_version: Option<String>,
    /// Whether the namespace is being deleted. That is final, so later passes do nothing.
    pub namespace_ends: bool,
    /// Whether members have reported, or could not be reached, since this process became leader.
    pub has_listened: bool,
    /// Number of passes that have failed in a row.
    pub failures: u32,
}

impl Context {
    /// `name` stands for this process in Events. `news` gets each cluster whose members have news.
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

    /// Forgets an earlier cluster of the same name, which had other Secrets. Returns whether the namespace is being
    /// deleted.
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

    /// Forgets all Secrets and the signer of tokens, because the previous leader may have known newer ones.
    pub async fn take_over(&self) {
        self.held.all().clear();
        self.signer.forget().await;
    }

    /// Ends all streams and orders, because a standby keeps only its watches.
    pub fn stand_by(&self) {
        self.members.all().clear();
        self.orders.all().clear();
    }

    /// Forgets a deleted cluster, which ends its streams and orders.
    pub fn forget(&self, key: &Key) {
        self.members.all().remove(key);
        self.orders.all().remove(key);
        self.held.all().remove(key);
    }
}
