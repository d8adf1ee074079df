//! Converts access rules to their protobuf form.

use crds::TaskStoreCluster;
use crds::access::{Access, AccessCaller, AccessRule};
use taskstore_wire::v1;

use crate::world::{Issuer, audiences, namespace};

pub fn message(cluster: &TaskStoreCluster, access: &Access, issuer: Option<&Issuer>) -> v1::Access {
    let rules = access.rules.iter();
    v1::Access {
        rules: rules.map(|known| rule(known, namespace(cluster))).collect(),
        audiences: audiences(cluster),
        issuer: issuer.map(|issuer| v1::Issuer {
            url: issuer.url.clone(),
            keys: issuer.keys.clone(),
        }),
        revoked: access.revoked.clone().unwrap_or_default(),
        oidc: access.oidc.clone().map(|oidc| v1::OidcProvider {
            issuer: oidc.issuer,
            audience: oidc.audience,
            extra_audiences: oidc.extra_audiences,
            ca_bundle: oidc.ca_bundle.unwrap_or_default(),
            username_claim: oidc.username_claim.unwrap_or_default(),
            groups_claim: oidc.groups_claim.unwrap_or_default(),
        }),
    }
}

fn rule(rule: &AccessRule, own_namespace: &str) -> v1::AccessRule {
    let callers = rule.to.iter();
    v1::AccessRule {
        to: callers.map(|known| caller(known, own_namespace)).collect(),
        may: rule
            .may
            .iter()
            .map(|permission| format!("{permission:?}"))
            .collect(),
        queues: rule.queues.clone(),
        keys: rule.keys.clone(),
        namespaces: rule.namespaces.clone(),
    }
}

fn caller(caller: &AccessCaller, own_namespace: &str) -> v1::AccessCaller {
    let named = |name: &Option<String>| name.clone().unwrap_or_default();
    let namespace = caller.namespace.as_deref().unwrap_or(own_namespace);
    let is_account = caller.service_account.is_some();
    v1::AccessCaller {
        service_account: named(&caller.service_account),
        namespace: if is_account { namespace } else { "" }.to_owned(),
        token: named(&caller.token),
        certificate: named(&caller.certificate),
        user: named(&caller.user),
        group: named(&caller.group),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_service_account_defaults_to_the_clusters_namespace() {
        let spec = json!({"access": {"rules": [{
            "to": [
                {"serviceAccount": "web"},
                {"serviceAccount": "web", "namespace": "other"},
                {"token": "on-call"},
            ],
            "may": ["Create", "Read"],
            "queues": ["mail"],
        }]}});
        let spec = serde_json::from_value(spec).unwrap();
        let mut cluster = TaskStoreCluster::new("demo", spec);
        cluster.metadata.namespace = Some("shop".into());
        let sent = message(&cluster, cluster.spec.access.as_ref().unwrap(), None);
        assert_eq!(sent.audiences, ["https://demo.shop.svc"]);
        let rule = &sent.rules[0];
        let callers = rule.to.iter();
        let callers: Vec<_> = callers
            .map(|known| (&*known.service_account, &*known.namespace, &*known.token))
            .collect();
        let expected = [
            ("web", "shop", ""),
            ("web", "other", ""),
            ("", "", "on-call"),
        ];
        assert_eq!(callers, expected);
        assert_eq!((&*rule.may[0], &*rule.may[1]), ("Create", "Read"));
    }
}
