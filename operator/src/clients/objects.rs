//! Lists the objects of a cluster, writes status only onto the version that it was computed from, and checks whether a
//! version is still the newest.

use crds::TaskStoreCluster;
use crds::names::label;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, kubernetes, outdated};
use crate::world::{cluster_name, namespace};

/// A kind of object in a namespace.
pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
}
impl<K> Namespaced for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + Serialize
        + DeserializeOwned
{
}

/// Returns an API client for the objects of one namespace, or of all.
pub fn within<K: Namespaced>(client: &Client, scope: Option<&str>) -> Api<K> {
    match scope {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Lists the objects that are labelled for a cluster, uncached.
pub async fn listed<K: Namespaced>(
    client: &Client,
    cluster: &TaskStoreCluster,
) -> kube::Result<Vec<K>> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace(cluster));
    let ours = format!("{}={}", label::CLUSTER, cluster_name(cluster));
    Ok(api.list(&ListParams::default().labels(&ours)).await?.items)
}

/// Replaces an object's status, and returns the new resourceVersion. Returns `Stale` if the object has
/// changed or is gone.
pub async fn replace_status<K: Namespaced>(
    client: &Client,
    doing: &'static str,
    object: &K,
) -> Result<Option<String>, Error> {
    let namespace = object.namespace().unwrap_or_default();
    let api: Api<K> = Api::namespaced(client.clone(), &namespace);
    let (name, how) = (object.name_any(), PostParams::default());
    let replaced = api.replace_status(&name, &how, object).await;
    let found = replaced.map_err(outdated(doing))?;
    Ok(found.resource_version())
}

/// Returns an error unless this version of the object is still the newest. Reads uncached.
pub async fn recheck<K: Namespaced>(
    client: &Client,
    doing: &'static str,
    object: &K,
) -> Result<(), Error> {
    let namespace = object.namespace().unwrap_or_default();
    let api: Api<K> = Api::namespaced(client.clone(), &namespace);
    let found = api.get_metadata_opt(&object.name_any()).await;
    let is_newest = found.map_err(kubernetes(doing))?.is_some_and(|found| {
        found.resource_version() == object.resource_version() && found.uid() == object.uid()
    });
    is_newest.then_some(()).ok_or(Error::Stale { doing })
}
