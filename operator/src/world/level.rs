//! Stores below the lowest feature level that this version's members serve.
//!
//! Such a store has members of another version. A member of this version would serve nothing beside them, and would
//! end a hold if it became leader. It cannot even talk to those that do not support the level. An image's name does not
//! say what it contains, so the store stays on the image that it runs until it is finalized or hibernated.

use crds::TaskStoreCluster;
use crds::access::{Access, Permission};
use taskstore_proto::level::Level;

use super::Observed;
use super::access_rules;
use super::cluster::recorded;
use super::member::Phase;
use super::pod::{Pod, StartMode};

/// Returns the store's level, if it is known to be below [`Level::FIRST_SERVED`].
fn unserved(cluster: &TaskStoreCluster, observed: &Observed) -> Option<Level> {
    let status = recorded(cluster);
    let reported = observed.leader(status).map(|it| it.raft.feature_level);
    let level = reported.or(status.feature_level.map(Level))?;
    (level < Level::FIRST_SERVED).then_some(level)
}

/// Returns the only image that members may start with, while the store runs below [`Level::FIRST_SERVED`].
pub fn pinned_image<'a>(cluster: &TaskStoreCluster, observed: &'a Observed) -> Option<&'a str> {
    unserved(cluster, observed)?;
    let leader = observed.leader(recorded(cluster)).map(|it| it.id);
    let runs_the_store = |pod: &&Pod| {
        let is_too_old = matches!(observed.phase_of(pod.member), Some(Phase::TooOld { .. }));
        pod.start == StartMode::Serve && pod.is_up() && !is_too_old
    };
    let pods = observed.pods.values().filter(runs_the_store);
    let pod = pods.max_by_key(|pod| (Some(pod.member) == leader, pod.ready))?;
    Some(&pod.image)
}

/// Returns the access rules without what the store's level cannot take. Rules only grant, so the rest never allows more.
pub fn access(cluster: &TaskStoreCluster, observed: &Observed) -> Option<Access> {
    let access = access_rules::of(cluster, observed)?;
    Some(match unserved(cluster, observed) {
        Some(level) => reduced(access, level),
        None => access,
    })
}

fn reduced(mut access: Access, level: Level) -> Access {
    if let Some(oidc) = &mut access.oidc {
        oidc.extra_audiences.clear();
    }
    if level < Level::FIRST_WITH_EXTENDED_ACCESS {
        access.oidc = None;
        access.rules.retain_mut(|rule| {
            // An empty list would grant the default namespace.
            let names_none = rule.namespaces.is_empty();
            rule.namespaces.retain(|it| !it.ends_with('*'));
            rule.may.retain(|it| *it != Permission::Monitor);
            rule.to.retain(|it| it.user.is_none() && it.group.is_none());
            names_none == rule.namespaces.is_empty() && !rule.may.is_empty() && !rule.to.is_empty()
        });
    }
    access
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_level_gets_only_the_grants_that_it_can_take() {
        let access = |json: Value| serde_json::from_value::<Access>(json).unwrap();
        let (web, user) = (json!({"serviceAccount": "web"}), json!({"user": "ann"}));
        let rules = json!([
            {"to": [web], "may": ["Work"]},
            {"to": [web, user], "may": ["Read", "Monitor"], "namespaces": ["mail", "team-*"]},
            {"to": [web], "may": ["Manage"], "namespaces": ["team-*"]},
            {"to": [web], "may": ["Monitor"]},
            {"to": [{"group": "admins"}], "may": ["Manage"]},
        ]);
        let oidc = |extra: &[&str]| json!({"issuer": "https://id.example.com", "audience": "ui", "extraAudiences": extra});
        let whole = access(json!({"rules": rules, "oidc": oidc(&["cli"])}));
        assert_eq!(
            reduced(whole.clone(), Level(9)),
            access(json!({"rules": rules, "oidc": oidc(&[])}))
        );
        let basic =
            json!({"rules": [rules[0], {"to": [web], "may": ["Read"], "namespaces": ["mail"]}]});
        assert_eq!(reduced(whole, Level(8)), access(basic));
    }
}
