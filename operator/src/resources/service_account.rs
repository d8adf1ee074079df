//! Builds the members' ServiceAccount. It has no permissions, and its token is not mounted.

use crds::TaskStoreCluster;
use crds::template::TemplateMetadata;
use k8s_openapi::api::core::v1::ServiceAccount;

use super::{metadata, spec_metadata};
use crate::world::cluster_name;

pub fn build(cluster: &TaskStoreCluster) -> ServiceAccount {
    let name = crds::names::service_account(cluster_name(cluster));
    let configured = cluster.spec.service_account_metadata.clone();
    let from_spec = TemplateMetadata {
        labels: configured.labels,
        annotations: configured.annotations,
    };
    ServiceAccount {
        metadata: spec_metadata::with(metadata(cluster, name), &from_spec),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}
