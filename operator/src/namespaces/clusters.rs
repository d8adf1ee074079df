//! Looks up clusters in the caches of the cluster controller. They may be in any watched namespace.

use std::sync::Arc;

use crds::TaskStoreCluster;
use crds::names::ca_config_map;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::reflector::{ObjectRef, Store};
use tokio_util::task::TaskTracker;

use super::decide::Cluster;
use crate::observe::{Cache, Packed};
use crate::resources::secret::{CA_CERTIFICATE, is_published_for};
use crate::world::Key;

pub struct Clusters(pub Vec<Source>);

/// The caches of one namespace, or of all.
pub struct Source {
    pub scope: Option<String>,
    pub clusters: Store<TaskStoreCluster>,
    pub config_maps: Cache<Packed<ConfigMap>>,
    pub syncing: TaskTracker,
}

impl Clusters {
    /// Whether a missing cluster really does not exist, or is not watched.
    pub(super) fn is_synced(&self, key: &Key) -> bool {
        self.source(key).is_none_or(|it| it.syncing.is_empty())
    }

    pub(super) fn cached(&self, key: &Key) -> Option<Arc<Cluster>> {
        let source = self.source(key)?;
        let cluster = source
            .clusters
            .get(&ObjectRef::new(&key.1).within(&key.0))?;
        let published = source.config_maps.read(key, &ca_config_map(&key.1));
        let published = published.filter(|it| is_published_for(&it.metadata, key));
        let ca = published.and_then(|it| it.data?.remove(CA_CERTIFICATE));
        Some(Arc::new(Cluster::of(&cluster, ca)))
    }

    fn source(&self, (namespace, _): &Key) -> Option<&Source> {
        let mut sources = self.0.iter();
        sources.find(|it| it.scope.as_ref().is_none_or(|scope| scope == namespace))
    }
}
