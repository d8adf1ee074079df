//! The TaskStoreRestore controller: creates the requested cluster and reports its progress. For an in-place restore it
//! only resolves the source; the cluster's own reconcile does the rest (`plan/restore/in_place`).
//!
//! ```text
//!  TaskStoreRestore ───────────┐
//!  clusters created by one ──▶ ├──▶ next (pure) ─▶ status, or a new cluster
//!  leadership gained ────────▶ │
//! ```
//!
//! A TaskStoreRestore does not own the cluster that it creates, so deleting one does not delete the other.

pub mod handover;
pub mod next;

use std::sync::Arc;
use std::time::Duration;

use crds::conditions::truncate_message;
use crds::names::label;
use crds::{TaskStoreCluster, TaskStoreRestore};
use futures::{StreamExt, stream};
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::core::Status;
use kube::runtime::Controller;
use kube::runtime::controller::Action as Requeue;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::actions::{Action, BackupAction};
use crate::clients::api_server::watch_config;
use crate::clients::objects::{Namespace, within};
use crate::clock;
use crate::context::Context;
use crate::error::{Error, Result, is_rejection, kubernetes};

pub use next::{Found, Next, next};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(2);

pub async fn run(ctx: Arc<Context>, scope: Option<String>, stop: CancellationToken) {
    let of_ours = watch_config().labels(label::RESTORE_UID);
    let (client, scope) = (&ctx.client, scope.as_deref());
    let (restores, clusters) = (within(client, scope), within(client, scope));
    let role = ctx.role.clone();
    let changes = stream::unfold(role, |mut role| async move {
        role.changed().await.ok()?;
        Some(((), role))
    });
    let made = |cluster: TaskStoreCluster| {
        let name = cluster.spec.restored_by.clone()?;
        Some(ObjectRef::new(&name).within(&cluster.namespace()?))
    };
    Controller::new(restores, watch_config())
        .watches(clusters, of_ours, made)
        .reconcile_all_on(changes)
        .graceful_shutdown_on(stop.cancelled_owned())
        .run(reconcile, on_error, ctx)
        .for_each(|_| std::future::ready(()))
        .await;
}

fn on_error(restore: Arc<TaskStoreRestore>, error: &Error, _: Arc<Context>) -> Requeue {
    warn!(restore = %restore.name_any(), %error, "restore reconcile failed");
    Requeue::requeue(RETRY)
}

pub async fn reconcile(restore: Arc<TaskStoreRestore>, ctx: Arc<Context>) -> Result<Requeue> {
    let status = restore.status.as_ref();
    let is_final = status.is_some_and(|status| status.phase.is_final());
    if !ctx.leads() || is_final || restore.metadata.deletion_timestamp.is_some() {
        return Ok(Requeue::await_change());
    }
    let now = clock::now();
    let namespace = Namespace::of(&ctx.client, &*restore);
    let (cluster, backup) = (&restore.spec.cluster.name, &restore.spec.source.backup);
    let found = Found {
        cluster: namespace.get("get cluster", cluster).await?,
        backup: match backup {
            Some(name) => namespace.get("get backup", name).await?,
            None => None,
        },
    };
    let mut next = next(&restore, &found, now);
    if next.makes_cluster {
        match make_cluster(namespace, &restore).await? {
            None => {}
            // A quota, policy or permission can be changed, so keep retrying.
            Some(rejection) if rejection.is_forbidden() => {
                next.status.message = Some(truncate_message(rejection.message))
            }
            Some(rejection) => next::fail(&mut next.status, now, rejection.message),
        }
    }
    next.status = next
        .status
        .with_conditions(restore.metadata.generation, now);
    let polls = next.polls || next.makes_cluster;
    if restore.status.as_ref() != Some(&next.status) {
        let mut wanted = restore.as_ref().clone();
        wanted.status = Some(next.status.clone());
        namespace
            .replace_status("update restore status", &wanted)
            .await?;
        let noted = Action::from(BackupAction::UpdateRestoreStatus {
            name: restore.name_any(),
            version: restore.resource_version().unwrap_or_default(),
            status: Box::new(next.status),
        });
        let noted = noted.info(crate::world::Names(&restore.spec.cluster.name));
        if noted.emits_event {
            ctx.events.done(restore.as_ref(), noted);
        }
    }
    Ok(match polls {
        true => Requeue::requeue(POLL_INTERVAL),
        false => Requeue::await_change(),
    })
}

/// Returns the API server's rejection, if any.
async fn make_cluster(api: Namespace<'_>, restore: &TaskStoreRestore) -> Result<Option<Status>> {
    let kind = ApiResource::erase::<TaskStoreCluster>(&());
    let (namespace, wanted) = (api.name, &restore.spec.cluster);
    let mut spec = restore.spec.cluster_spec();
    spec.insert("restoredBy".into(), json!(restore.name_any()));
    let mut cluster = DynamicObject::new(&wanted.name, &kind).within(namespace);
    let uid = restore.uid().unwrap_or_default();
    cluster.labels_mut().insert(label::RESTORE_UID.into(), uid);
    cluster.data = json!({ "spec": spec });
    // A stale cache could otherwise recreate a cluster that was already deleted.
    api.recheck("recheck restore", restore).await?;
    let clusters: Api<DynamicObject> = Api::namespaced_with(api.client.clone(), namespace, &kind);
    match clusters.create(&PostParams::default(), &cluster).await {
        Ok(_) => {
            info!(namespace, cluster = wanted.name, restore = %restore.name_any(), "cluster created");
            Ok(None)
        }
        // The next reconcile checks whether this restore created it.
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(None),
        Err(kube::Error::Api(status)) if is_rejection(&status) => Ok(Some(*status)),
        Err(error) => Err(kubernetes("create cluster")(error)),
    }
}
