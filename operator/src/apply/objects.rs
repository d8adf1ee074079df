//! Writes Services, the ServiceAccount, owner references and the PDB.

use crds::{TaskStoreCluster, names};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim as Pvc, Pod, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget as Budget;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use serde_json::json;

use super::scope::Scope;
use super::writes::{create, patch, replace};
use crate::actions::{ObjectAction, Owned, Singleton};
use crate::error::{Error, Result};
use crate::resources::{self, disruption_budget, service};
use crate::world::Owner;

pub async fn act(scope: &Scope<'_>, action: &ObjectAction) -> Result {
    let cluster = scope.cluster;
    let budget = |min_available| {
        disruption_budget::build(cluster, min_available, scope.observed.is_any_fenced())
    };
    match action {
        ObjectAction::Create(singleton) => match service_of(cluster, *singleton) {
            Some(service) => create(scope, "create Service", &service).await,
            None => {
                let account = resources::service_account::build(cluster);
                create(scope, "create ServiceAccount", &account).await
            }
        },
        ObjectAction::Repair { singleton, version } => {
            let Some(wanted) = service_of(cluster, *singleton) else {
                let wanted = resources::service_account::build(cluster);
                let (context, name) = ("repair ServiceAccount", wanted.name_any());
                let found = scope.namespace.metadata::<ServiceAccount>(context, &name);
                let found = found.await?.ok_or(Error::Stale { context })?;
                let change = resources::spec_metadata::repair(&found, &wanted.metadata);
                return patch::<ServiceAccount>(scope, context, &name, version, change).await;
            };
            let (context, name) = ("repair Service", wanted.name_any());
            let found = scope.namespace.metadata::<Service>(context, &name).await?;
            let change = service::repair(&found.ok_or(Error::Stale { context })?, &wanted);
            patch::<Service>(scope, context, &name, version, change).await
        }
        ObjectAction::SetOwner {
            kind,
            name,
            version,
            owner,
        } => {
            let references = (*owner == Owner::Ours).then(|| resources::owner(cluster));
            let change = json!({ "metadata": { "ownerReferences": references.as_slice() } });
            let context = "set owner reference";
            match kind {
                Owned::Volume => patch::<Pvc>(scope, context, name, version, change).await,
                Owned::Pod => patch::<Pod>(scope, context, name, version, change).await,
                Owned::Singleton(Singleton::ServiceAccount) => {
                    patch::<ServiceAccount>(scope, context, name, version, change).await
                }
                Owned::Singleton(_) => {
                    patch::<Service>(scope, context, name, version, change).await
                }
            }
        }
        ObjectAction::PublishUnready { is_on, version } => {
            let name = names::client_service(scope.name());
            let change = service::publish_unready(*is_on);
            patch::<Service>(scope, "update Service", &name, version, change).await
        }
        ObjectAction::CreateBudget { min_available } => {
            create(scope, "create PodDisruptionBudget", &budget(*min_available)).await
        }
        ObjectAction::SetBudget {
            min_available,
            version,
        } => {
            // Replace the whole PDB, because a patch would keep a user's `maxUnavailable` or extra selector labels.
            let seen = ObjectMeta {
                resource_version: Some(version.clone()),
                ..ObjectMeta::default()
            };
            replace(
                scope,
                "update PodDisruptionBudget",
                &seen,
                budget(*min_available),
            )
            .await
        }
        ObjectAction::DeleteBudget { uid } => {
            let name = names::disruption_budget(scope.name());
            let (namespace, context) = (scope.namespace, "delete PodDisruptionBudget");
            namespace.delete::<Budget>(context, &name, uid, None).await
        }
    }
}

fn service_of(cluster: &TaskStoreCluster, singleton: Singleton) -> Option<Service> {
    match singleton {
        Singleton::ServiceAccount => None,
        Singleton::PeerService => Some(service::peers(cluster)),
        Singleton::ClientService => Some(service::clients(cluster)),
    }
}
