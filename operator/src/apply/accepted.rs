//! Stores the last accepted spec, so that reconciliation can continue while a newer one is rejected, and the app's
//! earlier templates. They are kept in a Secret, because a pod template may contain passwords.

use crds::{TaskStoreCluster, TaskStoreClusterSpec, names};
use k8s_openapi::api::core::v1::Secret;
use kube::Client;

use super::scope::Scope;
use super::writes::{create, replace};
use crate::clients::objects::Namespace;
use crate::error::Result;
use crate::observe::objects::owner;
use crate::resources::secret::{self, SPEC, accepted_spec, entry};
use crate::world::{Owner, Templates, cluster_name, uid};

/// Stores the cluster's spec. Does nothing if the Secret is current.
pub async fn keep(scope: &Scope<'_>) -> Result {
    write(
        scope,
        scope.memory(|memory| memory.templates.clone()).as_ref(),
    )
    .await
}

/// Records that the spec's template has worked.
pub(super) async fn keep_template(scope: &Scope<'_>) -> Result {
    let known = scope.observed.templates.clone().unwrap_or_default();
    let templates = known.after(scope.cluster.spec.template.as_ref());
    write(scope, Some(&templates)).await?;
    scope.memory(|memory| memory.templates = Some(templates));
    Ok(())
}

pub async fn spec(
    client: &Client,
    cluster: &TaskStoreCluster,
) -> Result<Option<TaskStoreClusterSpec>> {
    let text = read_own(client, cluster)
        .await?
        .and_then(|found| entry(&found, SPEC));
    Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
}

pub async fn templates(client: &Client, cluster: &TaskStoreCluster) -> Result<Templates> {
    let found = read_own(client, cluster).await?;
    Ok(found
        .as_ref()
        .and_then(secret::templates)
        .unwrap_or_default())
}

async fn write(scope: &Scope<'_>, templates: Option<&Templates>) -> Result {
    let (context, wanted) = (
        "save accepted spec",
        accepted_spec(scope.cluster, templates),
    );
    match read(&scope.ctx.client, scope.cluster).await? {
        None => create(scope, context, &wanted).await,
        Some(found) if found.data == wanted.data => Ok(()),
        Some(found) => replace(scope, context, &found.metadata, wanted).await,
    }
}

/// Ignores the Secret of a previous cluster with this name.
async fn read_own(client: &Client, cluster: &TaskStoreCluster) -> Result<Option<Secret>> {
    let found = read(client, cluster).await?;
    Ok(found.filter(|found| owner(&found.metadata, uid(cluster)) == Owner::Ours))
}

async fn read(client: &Client, cluster: &TaskStoreCluster) -> Result<Option<Secret>> {
    let name = names::spec_secret(cluster_name(cluster));
    let namespace = Namespace::of(client, cluster);
    namespace.get("get accepted spec", &name).await
}
