//! The cluster and the clients that all actions of one pass share.

use crds::TaskStoreCluster;
use crds::names::label;
use kube::api::ObjectMeta;
use kube::{Api, Resource, ResourceExt};

use crate::clients::objects::Namespaced;
use crate::context::{Context, Held};
use crate::error::{Error, kubernetes};
use crate::observe::objects::owner;
use crate::world::{
    Key, Observed, Owner, VolumeState, cluster_name, identity, key, namespace, uid,
};

pub struct Scope<'a> {
    pub ctx: &'a Context,
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    /// Id of the cluster's store: the recorded one, or the one on the labels of volumes that are being taken over.
    pub cluster_id: String,
}

impl<'a> Scope<'a> {
    pub fn new(ctx: &'a Context, cluster: &'a TaskStoreCluster, observed: &'a Observed) -> Self {
        let mut volumes = observed.volumes.values();
        let in_use = volumes.find(|volume| volume.state != VolumeState::Retired);
        let known = identity(cluster).map(|identity| &identity.cluster_id);
        let known = known.or(in_use.map(|volume| &volume.cluster_id));
        let cluster_id = known.or(cluster.metadata.uid.as_ref()).cloned();
        let cluster_id = cluster_id.unwrap_or_default();
        Self {
            ctx,
            cluster,
            observed,
            cluster_id,
        }
    }

    pub fn name(&self) -> &str {
        cluster_name(self.cluster)
    }

    pub fn namespace(&self) -> &str {
        namespace(self.cluster)
    }

    pub fn uid(&self) -> &str {
        uid(self.cluster)
    }

    pub fn key(&self) -> Key {
        key(self.cluster)
    }

    /// Reads or changes what this process remembers of the cluster.
    pub fn held<T>(&self, read: impl FnOnce(&mut Held) -> T) -> T {
        self.ctx.held(&self.key(), read)
    }

    pub fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.ctx.client.clone(), self.namespace())
    }

    /// Reads an object, uncached.
    pub async fn get<K: Namespaced>(
        &self,
        doing: &'static str,
        name: &str,
    ) -> Result<Option<K>, Error> {
        let found = self.api::<K>().get_opt(name).await;
        found.map_err(kubernetes(doing))
    }

    /// Returns the owner of an object, or an error while that is an earlier cluster of this name.
    pub fn owner<K: Resource<DynamicType = ()>>(&self, found: &K) -> Result<Owner, Error> {
        match owner(found.meta(), self.uid()) {
            Owner::Other => Err(Error::Earlier {
                kind: K::kind(&()).into_owned(),
                name: found.name_any(),
            }),
            owner => Ok(owner),
        }
    }

    /// Whether an object was made for a cluster of this name.
    pub fn is_labelled(&self, found: &ObjectMeta) -> bool {
        let labels = found.labels.as_ref();
        let cluster = labels.and_then(|labels| labels.get(label::CLUSTER));
        cluster.is_some_and(|cluster| cluster == self.name())
    }
}
