//! Renders what a member needs to admit clients: its static tokens, the CA of client certificates, and whether it may
//! serve without access rules.

use crds::TaskStoreCluster;
use crds::names::{self, CLIENTS_CA_VOLUME, TOKENS_VOLUME};
use k8s_openapi::api::core::v1::{Container, EnvVar, PodSpec};
use serde_json::json;

use super::manifest;
use super::mounts::{entries, mount, projected};
use super::secret::CA_CERTIFICATE;
use crate::world::default_access::{self, TOKENS};
use crate::world::{PodAccess, cluster_name, namespace};

const CLIENTS_CA_DIR: &str = "/clients-ca";
const CLIENTS_CA_FLAG: &str = "--clients-ca-file=";
const TOKENS_DIR: &str = "/tokens";
// Variables, because an earlier image would reject unknown flags.
const TOKEN_SECRET_VARIABLE: &str = "TASKSTORE_TOKEN_SECRET";
const REQUIRE_RULES_VARIABLE: &str = "TASKSTORE_REQUIRE_RULES";

/// Adds to the member, which is the first container.
///
/// Every member gets the default tokens, which grant nothing without the default rules. So those can come and go
/// without a restart.
pub fn add(cluster: &TaskStoreCluster, spec: &mut PodSpec) {
    let secret = names::credentials_secret(cluster_name(cluster));
    // Every file in the directory is a token, so the Secret's other keys must stay out.
    let mut defaults = entries(&secret, &TOKENS.map(|token| (token.key, token.name)));
    // Both Secrets are optional, so that the member starts without them.
    defaults["optional"] = json!(true);
    let access = cluster.spec.access.as_ref();
    let own = access.and_then(|access| access.tokens_secret_name.as_ref());
    let own = own.map(|name| json!({"name": name, "optional": true}));
    let sources = Vec::from_iter([defaults].into_iter().chain(own));
    mount(spec, projected(TOKENS_VOLUME, &sources), TOKENS_DIR);
    let mut arguments = vec![format!("--tokens-dir={TOKENS_DIR}")];

    if let Some(secret) = &cluster.spec.tls.client_ca_secret_name {
        let bundle = entries(secret, &[(CA_CERTIFICATE, CA_CERTIFICATE)]);
        let volume = projected(CLIENTS_CA_VOLUME, &[bundle]);
        mount(spec, volume, CLIENTS_CA_DIR);
        arguments.push(format!(
            "{CLIENTS_CA_FLAG}{CLIENTS_CA_DIR}/{CA_CERTIFICATE}"
        ));
    }

    let secret = format!("{}/{secret}", namespace(cluster));
    let mut variables = vec![json!({"name": TOKEN_SECRET_VARIABLE, "value": secret})];
    if default_access::members_require_rules(cluster) {
        variables.push(json!({"name": REQUIRE_RULES_VARIABLE, "value": "true"}));
    }
    let member = &mut spec.containers[0];
    member.args.get_or_insert_default().extend(arguments);
    let variables = variables.into_iter().map(manifest);
    member.env.get_or_insert_default().extend(variables);
}

/// Returns only the variables that [`read`] needs.
pub fn own_variables(mut all: Vec<EnvVar>) -> Vec<EnvVar> {
    all.retain(|it| [TOKEN_SECRET_VARIABLE, REQUIRE_RULES_VARIABLE].contains(&it.name.as_str()));
    all
}

/// Reads back what [`add`] has given a member.
pub fn read(member: &Container) -> PodAccess {
    let has = |name: &str| member.env.iter().flatten().any(|it| it.name == name);
    let mut arguments = member.args.iter().flatten();
    PodAccess {
        has_default_tokens: has(TOKEN_SECRET_VARIABLE),
        requires_rules: has(REQUIRE_RULES_VARIABLE),
        has_clients_ca: arguments.any(|it| it.starts_with(CLIENTS_CA_FLAG)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn a_member_mounts_only_tokens_as_tokens_and_starts_without_them() {
        let cluster = fixtures::cluster(json!({"access": {"tokensSecretName": "tokens"}}));
        let volumes = fixtures::pod(&cluster).spec.unwrap().volumes.unwrap();
        let tokens = volumes.iter().find(|it| it.name == TOKENS_VOLUME).unwrap();
        let items = json!([
            {"key": "token", "path": "default-app"},
            {"key": "monitor-token", "path": "default-monitor"},
        ]);
        assert_eq!(
            json!(tokens)["projected"]["sources"],
            json!([
                {"secret": {"name": "demo-credentials", "optional": true, "items": items}},
                {"secret": {"name": "tokens", "optional": true}},
            ])
        );
    }
}
