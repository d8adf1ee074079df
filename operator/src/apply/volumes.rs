//! Creates, labels, expands, adopts and deletes the members' PVCs.

use crds::names::{self, annotation, label};
use crds::{MemberId, TaskStoreCluster, quantity};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim as Claim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};
use tracing::warn;

use super::scope::Scope;
use super::writes::{create, patch};
use crate::actions::VolumeAction;
use crate::error::{Error, Result, reason};
use crate::observe::objects::{is_taken, volume as read};
use crate::resources::{self, label_of};
use crate::world::{Refused, Seen, short};

pub async fn act(scope: &Scope<'_>, action: &VolumeAction) -> Result {
    let labels = |labels: Value| json!({ "metadata": { "labels": labels } });
    match action {
        VolumeAction::Create(member) => {
            let claim = resources::pvc::build(scope.cluster, &scope.cluster_id, *member);
            create(scope, "create PVC", &claim).await
        }
        VolumeAction::MarkFormatted(volume) => {
            let change = labels(json!({ label::FORMATTED: label::TRUE }));
            change_claim(scope, "mark PVC formatted", volume, change).await
        }
        VolumeAction::Retire(volume, kept_for) => {
            let mut change = labels(json!({ label::RETIRED: label::TRUE }));
            if kept_for.is_some() {
                change["metadata"]["annotations"] = json!({ annotation::KEPT: label::TRUE });
            }
            change_claim(scope, "retire PVC", volume, change).await
        }
        VolumeAction::Delete(volume) => remove(scope, volume, None).await,
        VolumeAction::GiveUp(volume) => remove(scope, volume, Some(&volume.version)).await,
        VolumeAction::Grow(volume, size) => grow(scope, volume, size).await,
        VolumeAction::Take { claim, member } => take(scope, claim, *member).await,
        // A single patch changes both labels, so that the volume always has exactly one member.
        VolumeAction::Hand(volume, to) => {
            let change = labels(json!({
                label::MEMBER_ID: to.to_string(),
                label::INCARNATION: to.incarnation().to_string(),
            }));
            change_claim(scope, "reassign PVC", volume, change).await
        }
    }
}

async fn change_claim(
    scope: &Scope<'_>,
    doing: &'static str,
    volume: &Seen,
    change: Value,
) -> Result {
    let name = name(scope, volume.member);
    patch::<Claim>(scope, doing, &name, &volume.version, change).await
}

async fn remove(scope: &Scope<'_>, volume: &Seen, version: Option<&str>) -> Result {
    let (namespace, name) = (scope.namespace, name(scope, volume.member));
    let deleted = namespace.delete::<Claim>("delete PVC", &name, &volume.uid, version);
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
async fn grow(scope: &Scope<'_>, volume: &Seen, size: &str) -> Result {
    let change = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
    let grown = change_claim(scope, "expand PVC", volume, change).await;
    let refusal = grown.as_ref().err().and_then(Error::answer);
    let Some(answer) = refusal.filter(|it| it.is_forbidden() || it.is_invalid()) else {
        return grown;
    };
    let refused = Refused {
        about: quantity::units(&Quantity(size.to_owned())).unwrap_or(0),
        words: reason(&answer.message).to_owned(),
        at: Timestamp::now(),
    };
    let (member, words) = (short(volume.member), &refused.words);
    warn!(member, words, "failed to expand PVC");
    scope.held(|held| held.answers.refused_growth.insert(volume.member, refused));
    Ok(())
}

/// Labels a PVC as `member`'s, unless another cluster uses it. It may not have our labels yet, so it is not in the
/// cache.
async fn take(scope: &Scope<'_>, claim: &str, member: MemberId) -> Result {
    let doing = "adopt PVC";
    let unfit = |why: &str| Error::ClaimUnfit {
        claim: claim.to_owned(),
        why: why.to_owned(),
    };
    let found = scope.namespace.metadata::<Claim>(doing, claim).await?;
    let meta = found.ok_or_else(|| unfit("PVC not found"))?;
    if meta.deletion_timestamp.is_some() {
        return Err(unfit("the PVC is being deleted"));
    }
    if is_taken(&meta) && label_of(&meta, label::CLUSTER_ID) == Some(scope.uid()) {
        return Ok(());
    }
    let is_retired = label_of(&meta, label::RETIRED) == Some(label::TRUE);
    let user = label_of(&meta, label::CLUSTER).filter(|it| *it != scope.name() && !is_retired);
    if let Some(user) = user {
        let found = scope.namespace.metadata::<TaskStoreCluster>(doing, user);
        if found.await?.is_some() {
            return Err(unfit(&format!(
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
    patch::<Claim>(scope, doing, claim, &version, change).await
}

/// Verifies against the API server that a member's PVC is the expected one and not retired. Members on recreated
/// volumes may lack acknowledged entries and could elect each other.
pub async fn recheck(scope: &Scope<'_>, member: MemberId, uid: &str) -> Result {
    let doing = "recheck PVC";
    let found = scope.namespace.get(doing, &name(scope, member)).await?;
    let volume = found.as_ref().and_then(|claim| read(claim, ""));
    let volume = volume.filter(|it| it.uid == uid && it.member == member && it.is_in_use());
    volume.map(drop).ok_or(Error::Stale { doing })
}
