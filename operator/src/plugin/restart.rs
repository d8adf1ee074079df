//! Implements `kubectl taskstore restart`: sets `spec.restartedAt`, and the operator does the rest.

use anyhow::{Context as _, Result};
use crds::TaskStoreCluster;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::Session;

/// Flux reverts fields whose manager's name starts with `kubectl`.
const FIELD_MANAGER: &str = "taskstore-restart";

pub async fn run(session: &Session, now: Timestamp) -> Result<String> {
    let spec = &session.cluster.spec;
    let at = next(spec.restarted_at.as_ref(), now);
    let change = Patch::Merge(json!({ "spec": { "restartedAt": at } }));
    let how = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    };
    let clusters = session.api::<TaskStoreCluster>();
    let patched = clusters.patch(session.name(), &how, &change).await;
    patched.with_context(|| format!("set spec.restartedAt of {}", session.full_name()))?;
    Ok(render(session))
}

/// Returns a time later than the last restart, even if that was set by a clock that is ahead. An earlier time would
/// restart nothing.
fn next(last: Option<&Time>, now: Timestamp) -> Time {
    let after = last.and_then(|last| last.0.checked_add(SignedDuration::from_secs(1)).ok());
    Time(after.map_or(now, |after| after.max(now)))
}

fn render(session: &Session) -> String {
    let name = session.full_name();
    if session.cluster.spec.paused {
        return format!("{name} is paused: its members restart once spec.paused is false.\n");
    }
    let (namespace, cluster) = (session.namespace(), session.name());
    format!(
        "Rolling restart of {name} requested, leader last. To wait for it:\n  kubectl taskstore rollout status \
         {cluster} --namespace {namespace}\n"
    )
}
