//! The cluster and clients that the actions of one reconcile share.

use crds::TaskStoreCluster;
use crds::names::label;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};

use crate::clients::objects::Namespace;
use crate::context::{ClusterMemory, Context};
use crate::error::{Error, Result};
use crate::observe::objects::owner;
use crate::resources::label_of;
use crate::world::{Key, Names, Observed, Owner, VolumeState, cluster_name, identity, key, uid};

pub struct Scope<'a> {
    pub ctx: &'a Context,
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    pub namespace: Namespace<'a>,
    /// The store's ID: from status, or from the labels of PVCs that are being adopted.
    pub cluster_id: String,
}

impl<'a> Scope<'a> {
    pub fn new(ctx: &'a Context, cluster: &'a TaskStoreCluster, observed: &'a Observed) -> Self {
        let mut volumes = observed.volumes.values();
        let in_use = volumes.find(|volume| volume.state != VolumeState::Retired);
        let known = identity(cluster).map(|identity| &identity.cluster_id);
        let known = known.or(in_use.map(|volume| &volume.cluster_id));
        Self {
            ctx,
            cluster,
            observed,
            namespace: Namespace::of(&ctx.client, cluster),
            cluster_id: known.map_or(uid(cluster), String::as_str).to_owned(),
        }
    }

    pub fn names(&self) -> Names<'_> {
        Names(self.name())
    }

    pub fn name(&self) -> &str {
        cluster_name(self.cluster)
    }

    pub fn uid(&self) -> &str {
        uid(self.cluster)
    }

    pub fn key(&self) -> Key {
        key(self.cluster)
    }

    pub fn memory<T>(&self, read: impl FnOnce(&mut ClusterMemory) -> T) -> T {
        self.ctx.memory(&self.key(), read)
    }

    /// Fails if the owner is a previous cluster with this name.
    pub fn owner<K: Resource<DynamicType = ()>>(&self, found: &K) -> Result<Owner> {
        match owner(found.meta(), self.uid()) {
            Owner::Other => Err(Error::Earlier {
                kind: K::kind(&()).into_owned(),
                name: found.name_any(),
            }),
            owner => Ok(owner),
        }
    }

    pub fn is_labelled(&self, found: &ObjectMeta) -> bool {
        label_of(found, label::CLUSTER) == Some(self.name())
    }
}
