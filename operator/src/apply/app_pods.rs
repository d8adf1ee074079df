//! Writes the Deployment of the app pods.

use crds::names::{self, annotation};
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::DeleteParams;
use serde_json::json;

use super::accepted;
use super::scope::Scope;
use super::writes::{create, patch, replace};
use crate::actions::AppPodsAction;
use crate::error::{Error, Result};
use crate::resources::{self, app_pods, release};

pub async fn act(scope: &Scope<'_>, action: &AppPodsAction) -> Result {
    let (cluster, name) = (scope.cluster, &names::app_deployment(scope.name()));
    match action {
        AppPodsAction::Create => {
            let context = "create Deployment";
            let released = release::for_app_pods(cluster, scope.observed);
            let wanted = app_pods::build(&released, 1, false).ok_or(Error::Stale { context })?;
            create(scope, context, &wanted).await
        }
        AppPodsAction::Scale { count, version } => {
            let change =
                json!({"spec": {"replicas": count, "strategy": app_pods::strategy(cluster)}});
            patch::<Deployment>(scope, "scale Deployment", name, version, change).await
        }
        AppPodsAction::Update {
            adds_token,
            version,
        } => {
            let context = "update Deployment";
            let found = scope
                .namespace
                .metadata::<Deployment>(context, name)
                .await?;
            let found = found.filter(|it| it.resource_version.as_ref() == Some(version));
            let found = found.ok_or(Error::Stale { context })?;
            let wanted = app_pods::build(cluster, found.generation.unwrap_or(0) + 1, *adds_token);
            replace(
                scope,
                context,
                &found,
                wanted.ok_or(Error::Stale { context })?,
            )
            .await
        }
        AppPodsAction::Retry { at, version } => {
            let change =
                json!({"metadata": {"annotations": {annotation::RETRIED_AT: at.to_string()}}});
            patch::<Deployment>(scope, "annotate Deployment", name, version, change).await
        }
        AppPodsAction::Adopt { version } => {
            let change = json!({"metadata": {"ownerReferences": [resources::owner(cluster)]}});
            patch::<Deployment>(scope, "set owner reference", name, version, change).await
        }
        AppPodsAction::Delete { uid } => {
            let how = DeleteParams::foreground();
            scope
                .namespace
                .delete_with::<Deployment>("delete Deployment", name, uid, None, how)
                .await
        }
        AppPodsAction::Abandon { uid } => {
            scope
                .namespace
                .delete::<Deployment>("delete Deployment", name, uid, None)
                .await
        }
        AppPodsAction::KeepTemplate => accepted::keep_template(scope).await,
    }
}
