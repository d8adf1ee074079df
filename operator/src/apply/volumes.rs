//! Creates, labels, expands, adopts and deletes the members' PVCs.

use crds::names::{self, annotation, label};
use crds::{MemberId, Reason, TaskStoreCluster, quantity};
use k8s_openapi::api::core::v1::PersistentVolumeClaim as Pvc;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};
use tracing::warn;

use super::scope::Scope;
use super::writes::{create_for_member, patch};
use crate::actions::VolumeAction;
use crate::clock;
use crate::error::{Error, Result, reason};
use crate::observe::objects::{is_taken, volume as read};
use crate::resources::{self, label_of};
use crate::world::sizes::{self, Resource};
use crate::world::{Rejected, VersionedRef};

pub async fn act(scope: &Scope<'_>, action: &VolumeAction) -> Result {
    let labels = |labels: Value| json!({ "metadata": { "labels": labels } });
    match action {
        VolumeAction::Create(member) => {
            let sized = sizes::for_member(scope.cluster, *member, None);
            let claim = resources::pvc::build(&sized, &scope.cluster_id, *member);
            create_for_member(scope, "create PVC", &claim, (*member, Resource::Storage)).await
        }
        VolumeAction::SetMemoryLimit(volume, bytes) => {
            let annotations = json!({ annotation::MEMORY_LIMIT: bytes.map(quantity::of_bytes) });
            let change = json!({ "metadata": { "annotations": annotations } });
            patch_pvc(scope, "record memory limit", volume, change).await
        }
        VolumeAction::MarkFormatted(volume) => {
            let change = labels(json!({ label::FORMATTED: label::TRUE }));
            patch_pvc(scope, "mark PVC formatted", volume, change).await
        }
        VolumeAction::Retire(volume, kept_for) => {
            let mut change = labels(json!({ label::RETIRED: label::TRUE }));
            if kept_for.is_some() {
                change["metadata"]["annotations"] = json!({ annotation::KEPT: label::TRUE });
            }
            patch_pvc(scope, "retire PVC", volume, change).await
        }
        VolumeAction::Delete(volume) | VolumeAction::DeleteUnused(volume) => {
            remove(scope, volume).await
        }
        VolumeAction::Expand(volume, size) => expand(scope, volume, size).await,
        VolumeAction::SetMetadata { claim, version } => {
            let (context, found) = ("update PVC metadata", scope.observed.volumes.get(claim));
            let found = found.ok_or(Error::Stale { context })?;
            let change = resources::pvc::relabel(scope.cluster, &found.from_spec);
            patch::<Pvc>(scope, context, claim, version, change).await
        }
        VolumeAction::Take { claim, member } => adopt(scope, claim, *member).await,
        // A single patch changes both labels, so that the volume always has exactly one member.
        VolumeAction::Reassign(volume, to) => {
            let change = labels(json!({
                label::MEMBER_ID: to.to_string(),
                label::INCARNATION: to.incarnation().to_string(),
            }));
            patch_pvc(scope, "reassign PVC", volume, change).await
        }
    }
}

async fn patch_pvc(
    scope: &Scope<'_>,
    context: &'static str,
    volume: &VersionedRef,
    change: Value,
) -> Result {
    let name = name(scope, volume.member);
    patch::<Pvc>(scope, context, &name, &volume.version, change).await
}

/// Fails if the PVC has changed, because it may have been formatted or relabelled since.
async fn remove(scope: &Scope<'_>, volume: &VersionedRef) -> Result {
    let version = Some(volume.version.as_str());
    let (namespace, name) = (scope.namespace, name(scope, volume.member));
    let deleted = namespace.delete::<Pvc>("delete PVC", &name, &volume.uid, version);
    deleted.await
}

/// Returns the name of the member's PVC. After a recovery it may be named after another member.
pub fn name(scope: &Scope<'_>, member: MemberId) -> String {
    match scope.observed.volume_of(member) {
        Some(volume) => volume.name.clone(),
        None => names::volume_claim(scope.name(), member),
    }
}

/// A rejection is remembered instead of returned, because the plan decides when to retry.
async fn expand(scope: &Scope<'_>, volume: &VersionedRef, size: &str) -> Result {
    let change = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
    let grown = patch_pvc(scope, "expand PVC", volume, change).await;
    let rejection = grown.as_ref().err().and_then(Error::api_status);
    let Some(api_status) = rejection.filter(|it| it.is_forbidden() || it.is_invalid()) else {
        return grown;
    };
    let rejected = Rejected {
        subject: quantity::units(&Quantity(size.to_owned())).unwrap_or(0),
        message: reason(&api_status.message).to_owned(),
        at: clock::now(),
    };
    let (member, error) = (scope.names().of(volume.member), &rejected.message);
    warn!(member, error, "failed to expand PVC");
    let message = format!("the PVC of {member} cannot expand to {size}: {error}");
    scope
        .ctx
        .events
        .warn(scope.cluster, Reason::VolumeGrowthRefused.as_str(), message);
    scope.memory(|memory| {
        memory
            .responses
            .rejected_expansion
            .insert(volume.member, rejected)
    });
    Ok(())
}

/// Labels a PVC as `member`'s, unless another cluster uses it. It may not have our labels yet, so it is not in the
/// cache.
async fn adopt(scope: &Scope<'_>, claim: &str, member: MemberId) -> Result {
    let context = "adopt PVC";
    let unusable = |why: &str| Error::PvcUnusable {
        claim: claim.to_owned(),
        why: why.to_owned(),
    };
    let found = scope.namespace.metadata::<Pvc>(context, claim).await?;
    let meta = found.ok_or_else(|| unusable("PVC not found"))?;
    if meta.deletion_timestamp.is_some() {
        return Err(unusable("the PVC is being deleted"));
    }
    if is_taken(&meta) && label_of(&meta, label::CLUSTER_ID) == Some(scope.uid()) {
        return Ok(());
    }
    let is_retired = label_of(&meta, label::RETIRED) == Some(label::TRUE);
    let user = label_of(&meta, label::CLUSTER).filter(|it| *it != scope.name() && !is_retired);
    if let Some(user) = user {
        let found = scope.namespace.metadata::<TaskStoreCluster>(context, user);
        if found.await?.is_some() {
            return Err(unusable(&format!(
                "the PVC is in use by TaskStoreCluster {user}"
            )));
        }
    }
    let mut labels = json!(resources::member_labels(scope.cluster, scope.uid(), member));
    labels[label::FORMATTED] = json!(label::TRUE);
    labels[label::RETIRED] = json!(null);
    let annotations = json!({ annotation::TAKEN: meta.uid, annotation::KEPT: null });
    let change = json!({ "metadata": { "labels": labels, "annotations": annotations } });
    let version = meta.resource_version.unwrap_or_default();
    patch::<Pvc>(scope, context, claim, &version, change).await
}

/// Verifies against the API server that a member's PVC is the expected one and not retired. Members on recreated
/// volumes may lack acknowledged entries and could elect each other.
pub async fn recheck(scope: &Scope<'_>, member: MemberId, uid: &str) -> Result {
    let context = "recheck PVC";
    let found = scope.namespace.get(context, &name(scope, member)).await?;
    let volume = found.as_ref().and_then(|claim| read(claim, ""));
    let volume = volume.filter(|it| it.uid == uid && it.member == member && it.is_in_use());
    volume.map(drop).ok_or(Error::Stale { context })
}
