//! Stores the last accepted spec, so that reconciliation can continue while a newer one is rejected. It is kept in a
//! Secret, because a pod template may contain passwords.

use crds::{TaskStoreCluster, TaskStoreClusterSpec, names};
use k8s_openapi::api::core::v1::Secret;
use kube::Client;

use crate::apply::Scope;
use crate::apply::writes::{create, replace};
use crate::clients::objects::Namespace;
use crate::error::Result;
use crate::observe::objects::owner;
use crate::resources::secret::{SPEC, accepted_spec, entry};
use crate::world::{Owner, cluster_name, uid};

/// Does nothing if the stored spec is current.
pub async fn keep(scope: &Scope<'_>) -> Result {
    let (context, wanted) = ("save accepted spec", accepted_spec(scope.cluster));
    match read(&scope.ctx.client, scope.cluster).await? {
        None => create(scope, context, &wanted).await,
        Some(found) if entry(&found, SPEC) == entry(&wanted, SPEC) => Ok(()),
        Some(found) => replace(scope, context, &found.metadata, wanted).await,
    }
}

/// Ignores the spec of a previous cluster with this name.
pub async fn find(
    client: &Client,
    cluster: &TaskStoreCluster,
) -> Result<Option<TaskStoreClusterSpec>> {
    let found = read(client, cluster).await?;
    let found = found.filter(|found| owner(&found.metadata, uid(cluster)) == Owner::Ours);
    let text = found.and_then(|found| entry(&found, SPEC));
    Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
}

async fn read(client: &Client, cluster: &TaskStoreCluster) -> Result<Option<Secret>> {
    let name = names::spec_secret(cluster_name(cluster));
    let namespace = Namespace::of(client, cluster);
    namespace.get("get accepted spec", &name).await
}
