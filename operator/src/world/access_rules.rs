//! The rules that a store should have: those of its spec, and the default ones.

use std::collections::BTreeSet;

use crds::TaskStoreCluster;
use crds::access::{Access, AccessCaller, AccessRule, DefaultAccess, Permission};

use super::Observed;
use super::default_access::{
    APP_TOKEN, DefaultToken, MONITOR_TOKEN, grants_app_containers, has_rules, service_account,
    wanted,
};

/// Returns `spec.access` with the default rules. `None` disables authorization.
pub fn of(cluster: &TaskStoreCluster, observed: &Observed) -> Option<Access> {
    let mut access = cluster.spec.access.clone().unwrap_or_default();
    if wanted(cluster) == DefaultAccess::Namespace {
        // Last, so that an error names the right index in `spec.access.rules`.
        access.rules.extend(default_rules(cluster, observed));
    }
    has_rules(cluster).then_some(access)
}

fn default_rules(cluster: &TaskStoreCluster, observed: &Observed) -> Vec<AccessRule> {
    use Permission::{Create, Manage, Monitor, Read, Work, Write};
    // Members mount the Secret by its name, so one that is not ours must grant nothing.
    let is_ours = !observed.credentials.is_default_secret_foreign();
    let token = |token: DefaultToken| {
        is_ours.then(|| AccessCaller {
            token: Some(token.name.into()),
            ..AccessCaller::default()
        })
    };
    let accounts = app_accounts(cluster, observed).into_iter();
    let accounts = accounts.map(|account| AccessCaller {
        service_account: Some(account),
        ..AccessCaller::default()
    });
    let apps = Vec::from_iter(token(APP_TOKEN).into_iter().chain(accounts));
    let monitors = Vec::from_iter(token(MONITOR_TOKEN));
    let grants = [
        (apps, vec![Create, Work, Read, Write, Manage]),
        (monitors, vec![Monitor]),
    ];
    let grants = grants.into_iter().filter(|(to, _)| !to.is_empty());
    let rules = grants.map(|(to, may)| AccessRule {
        to,
        may,
        queues: Vec::new(),
        keys: Vec::new(),
        namespaces: vec!["*".into()],
    });
    rules.collect()
}

/// The accounts of the app in sidecar mode. A previous one keeps its access until its pods are replaced.
fn app_accounts(cluster: &TaskStoreCluster, observed: &Observed) -> BTreeSet<String> {
    if !grants_app_containers(cluster) {
        return BTreeSet::new();
    }
    let members = observed.present_pods();
    let members = members.filter_map(|pod| pod.app.as_ref()?.account.clone());
    let deployment = observed.app_pods.deployment();
    let others = deployment.and_then(|it| it.account.clone());
    members
        .chain(others)
        .chain([service_account(cluster)])
        .collect()
}
