//! Who has access to a store, from `spec.access` and `spec.defaultAccess`.
//!
//! Authorization is disabled only if the spec says `Open`, or if TLS admits only clients with a certificate. The default
//! is never written to the spec, because the operator would then own the field, and Helm would conflict with it.

use crds::TaskStoreCluster;
use crds::access::DefaultAccess;
use crds::names;
use taskstore_proto::DEFAULT_TOKEN_NAME;

use super::cluster::{cluster_name, recorded};

/// A token in the credentials Secret.
pub struct DefaultToken {
    pub key: &'static str,
    /// The name in access rules and in the audit log.
    pub name: &'static str,
}

pub const APP_TOKEN: DefaultToken = DefaultToken {
    key: "token",
    name: DEFAULT_TOKEN_NAME,
};
pub const MONITOR_TOKEN: DefaultToken = DefaultToken {
    key: "monitor-token",
    name: "default-monitor",
};
pub const TOKENS: [DefaultToken; 2] = [APP_TOKEN, MONITOR_TOKEN];

/// Returns `spec.defaultAccess`, or its default.
pub fn wanted(cluster: &TaskStoreCluster) -> DefaultAccess {
    let spec = &cluster.spec;
    match (
        spec.default_access,
        &spec.access,
        &spec.tls.client_ca_secret_name,
    ) {
        (Some(chosen), ..) => chosen,
        (None, None, None) => DefaultAccess::Namespace,
        (None, ..) => DefaultAccess::None,
    }
}

/// Whether the spec leaves access to the default.
pub fn is_implicit(cluster: &TaskStoreCluster) -> bool {
    cluster.spec.default_access.is_none() && wanted(cluster) == DefaultAccess::Namespace
}

/// Whether the spec enables authorization.
pub fn has_rules(cluster: &TaskStoreCluster) -> bool {
    let spec = &cluster.spec;
    match wanted(cluster) {
        DefaultAccess::Namespace => true,
        DefaultAccess::None => spec.access.is_some() || spec.tls.client_ca_secret_name.is_none(),
        DefaultAccess::Open => false,
    }
}

/// Whether an earlier version created this store open, and it has not been upgraded or restored since. Upgrading only
/// the operator must not lock out its clients.
pub fn is_still_open(cluster: &TaskStoreCluster) -> bool {
    let status = recorded(cluster);
    is_implicit(cluster) && status.identity.is_some() && status.default_access.is_none()
}

/// Whether a new member must serve nobody while the store has no rules. That would be an outage in a store that is
/// open until its rolling update ends.
pub fn members_require_rules(cluster: &TaskStoreCluster) -> bool {
    let status = recorded(cluster);
    let may_be_open = matches!(status.default_access, None | Some(DefaultAccess::Open));
    has_rules(cluster) && (status.identity.is_none() || !may_be_open)
}

/// Whether a rule names a ServiceAccount, so that members need the API server's signing keys.
pub fn names_service_account(cluster: &TaskStoreCluster) -> bool {
    let rules = cluster.spec.access.iter().flat_map(|access| &access.rules);
    let mut subjects = rules.flat_map(|rule| &rule.to);
    subjects.any(|it| it.service_account.is_some()) || grants_app_containers(cluster)
}

pub fn grants_app_containers(cluster: &TaskStoreCluster) -> bool {
    cluster.spec.template.is_some() && wanted(cluster) == DefaultAccess::Namespace
}

/// Returns the ServiceAccount of the cluster's pods.
pub fn service_account(cluster: &TaskStoreCluster) -> String {
    let template = cluster.spec.template.as_ref();
    let of_template = template.and_then(|it| it.spec.get("serviceAccountName")?.as_str());
    let named = of_template.or(cluster.spec.service_account_name.as_deref());
    named.map_or_else(
        || names::service_account(cluster_name(cluster)),
        str::to_owned,
    )
}
