//! Uncached reads and writes in one namespace. `context` describes the request in errors.

use crds::names::{self, label};
use k8s_openapi::NamespaceResourceScope;
use kube::api::{
    DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams, Preconditions,
};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::error::{Error, Result, kubernetes, outdated};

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

pub fn within<K: Namespaced>(client: &Client, scope: Option<&str>) -> Api<K> {
    match scope {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

#[derive(Clone, Copy)]
pub struct Namespace<'a> {
    pub client: &'a Client,
    pub name: &'a str,
}

impl<'a> Namespace<'a> {
    pub fn of(client: &'a Client, object: &'a impl Resource) -> Self {
        let name = object.meta().namespace.as_deref().unwrap_or_default();
        Self { client, name }
    }

    pub fn api<K: Namespaced>(self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.name)
    }

    pub async fn get<K: Namespaced>(self, context: &'static str, name: &str) -> Result<Option<K>> {
        self.api().get_opt(name).await.map_err(kubernetes(context))
    }

    pub async fn metadata<K: Namespaced>(
        self,
        context: &'static str,
        name: &str,
    ) -> Result<Option<ObjectMeta>> {
        let found = self.api::<K>().get_metadata_opt(name).await;
        Ok(found.map_err(kubernetes(context))?.map(|it| it.metadata))
    }

    pub async fn listed<K: Namespaced>(self, cluster: &str) -> kube::Result<Vec<K>> {
        let ours = names::without_app_pods(&format!("{}={cluster}", label::CLUSTER));
        let ours = ListParams::default().labels(&ours);
        Ok(self.api().list(&ours).await?.items)
    }

    /// Replaces an object's status, and returns the new resourceVersion. Returns `Stale` if the object has
    /// changed or is gone.
    pub async fn replace_status<K: Namespaced>(
        self,
        context: &'static str,
        object: &K,
    ) -> Result<Option<String>> {
        let (name, how) = (object.name_any(), PostParams::default());
        let replaced = self.api().replace_status(&name, &how, object).await;
        Ok(replaced.map_err(outdated(context))?.resource_version())
    }

    /// Deletes the object only if it has this UID and, if given, this resourceVersion.
    pub async fn delete<K: Namespaced>(
        self,
        context: &'static str,
        name: &str,
        uid: &str,
        version: Option<&str>,
    ) -> Result {
        self.delete_with::<K>(context, name, uid, version, DeleteParams::background())
            .await
    }

    pub async fn delete_with<K: Namespaced>(
        self,
        context: &'static str,
        name: &str,
        uid: &str,
        version: Option<&str>,
        how: DeleteParams,
    ) -> Result {
        let how = how.preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: version.map(str::to_owned),
        });
        match self.api::<K>().delete(name, &how).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            deleted => deleted.map(drop).map_err(kubernetes(context)),
        }
    }

    /// Adds or removes a finalizer, and updates `object`. Fails if the object has changed.
    pub async fn set_finalizer<K: Namespaced>(
        self,
        object: &mut K,
        name: &str,
        is_wanted: bool,
    ) -> Result {
        if object.finalizers().iter().any(|it| it == name) == is_wanted {
            return Ok(());
        }
        let others = object.finalizers().iter().filter(|it| *it != name);
        let all = Vec::from_iter(others.map(String::as_str).chain(is_wanted.then_some(name)));
        let change =
            json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": all}});
        let (api, how) = (self.api::<K>(), PatchParams::default());
        let patched = api
            .patch(&object.name_any(), &how, &Patch::Merge(change))
            .await;
        let patched = patched.map_err(outdated("update finalizers"))?;
        object.meta_mut().resource_version = patched.resource_version();
        object
            .meta_mut()
            .finalizers
            .clone_from(&patched.meta().finalizers);
        Ok(())
    }

    /// Returns an error unless this version of the object is still the newest.
    pub async fn recheck<K: Namespaced>(self, context: &'static str, object: &K) -> Result {
        let (found, seen) = (
            self.metadata::<K>(context, &object.name_any()).await?,
            object.meta(),
        );
        let found =
            found.filter(|it| it.resource_version == seen.resource_version && it.uid == seen.uid);
        found.map(drop).ok_or(Error::Stale { context })
    }
}
