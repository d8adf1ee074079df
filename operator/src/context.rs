//! State that all passes of this process share.

use std::collections::BTreeMap;

use crds::{MemberId, TaskStoreCluster};
use taskstore_api::admin::ClientTls;
use tokio::sync::watch;

use crate::authorities::Authorities;
use crate::by_cluster::ByCluster;
use crate::clients::members::Members;
use crate::clients::orders::Orders;
use crate::clients::signer::SignerClient;
use crate::events::Events;
use crate::leadership::Role;
use crate::metrics::Metrics;
use crate::world::{Credentials, Key, Lives, Refused, Told};

pub struct Context {
    pub client: kube::Client,
    pub members: Members,
    pub orders: Orders,
    pub metrics: Metrics,
    pub events: Events,
    pub role: watch::Receiver<Role>,
    /// Image for clusters that do not set `spec.image`.
    pub default_image: String,
    /// Lifetimes of certificates.
    pub lives: Lives,
    pub signer: SignerClient,
    pub held: ByCluster<Held>,
}

/// What this process remembers of one cluster because no watch reports it, mostly about its Secrets. If it is
/// lost, a few requests are repeated.
#[derive(Default)]
pub struct Held {
    /// UID of the cluster that the facts belong to. A later cluster of the same name has other Secrets.
    pub cluster_uid: String,
    pub facts: Credentials,
    pub refused_growth: BTreeMap<MemberId, Refused<u64>>,
    pub refused_drill: Option<Refused<String>>,
    /// `spec.access.revoked` when the API server was last asked for the keys of tokens because of it.
    pub revoked: Option<String>,
    /// The rules of access that the store was last told.
    pub told_rules: Option<Told>,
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
    pub fn leads(&self) -> bool {
        *self.role.borrow() == Role::Leading
    }

    /// Forgets an earlier cluster of the same name, which had other Secrets. Returns whether the namespace is being
    /// deleted.
    pub fn renew(&self, cluster: &TaskStoreCluster, key: &Key) -> bool {
        let uid = cluster.metadata.uid.clone().unwrap_or_default();
        self.held(key, |held| {
            if held.cluster_uid != uid {
                self.orders.forget(key);
                *held = Held {
                    cluster_uid: uid,
                    ..Held::default()
                };
            }
            held.namespace_ends
        })
    }

    pub fn held<T>(&self, key: &Key, read: impl FnOnce(&mut Held) -> T) -> T {
        self.held.with(key, read)
    }

    /// Forgets what is known of all Secrets, because the previous leader may have changed every one of them.
    pub fn forget_secrets(&self) {
        self.held.forget_all();
    }

    /// Forgets everything about a deleted cluster.
    pub fn forget(&self, key: &Key) {
        self.members.forget(key);
        self.orders.forget(key);
        self.held.forget(key);
    }
}
