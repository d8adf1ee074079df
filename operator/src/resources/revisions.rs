//! Computes the expected pod hash for each renderer revision.
//!
//! Revision 1 hashed the rendered pod, so this reproduces that rendering by undoing every later change. It can be
//! deleted once no supported upgrade starts from revision 1.

use crds::TaskStoreCluster;
use crds::cluster::Spread;
use crds::names;
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Value, json};

use super::placement::{HOSTNAME, ZONE, all_members, apart, require, spread};
use super::pod::{self, Identity};
use super::sidecar;
use super::spec_hash::{self, RENDERER_REVISION};
use crate::world::{StartMode, cluster_name};

/// The spec fields that revision 1 knew. Setting any other outdates its pods.
const REVISION_1_FIELDS: &[&str] = &[
    "/backup/destination/credentials",
    "/backup/destination/encryptionKeys",
    "/backup/destination/volumeClaim",
    "/imagePullPolicy",
    "/imagePullSecrets",
    "/resources",
    "/scheduling",
    "/serviceAccountName",
    "/template",
    "/tls/clientCaSecretName",
    "/tls/secretName",
    "azureIdentity",
    "logBytes",
];

/// The hash is the same for all members. Returns `None` for the revision of a newer operator.
pub fn template_hash(cluster: &TaskStoreCluster, revision: u32) -> Option<String> {
    let fields = spec_hash::inputs(&cluster.spec);
    let is_known = |field: &String| REVISION_1_FIELDS.contains(&field.as_str());
    match revision {
        1 if fields.keys().all(is_known) => Some(revision_1_hash(cluster)),
        // No pod of the first renderer has this hash, so all of them are outdated.
        1 | RENDERER_REVISION => Some(spec_hash::hash(&cluster.spec)),
        _ => None,
    }
}

fn revision_1_hash(cluster: &TaskStoreCluster) -> String {
    let placeholder = Identity {
        volume: &names::volume_claim(cluster_name(cluster), Identity::PLACEHOLDER.member),
        ..Identity::PLACEHOLDER
    };
    let mut standalone = pod::standalone(cluster, &placeholder, "", StartMode::Serve);
    add_spread_rules(cluster, &mut standalone);
    let template = cluster.spec.template.as_ref();
    let rendered = match template.zip(sidecar::App::of(cluster)) {
        None => serde_json::to_vec(&sorted(&standalone)),
        Some((template, app)) => {
            let mut pod = app.with_member(cluster, standalone);
            // Images that can change in place were not hashed.
            let init = pod.init_containers.iter_mut().flatten();
            let sidecars = init.filter(|container| sidecar::is_sidecar(container));
            for container in sidecars.chain(&mut pod.containers) {
                container.image = None;
            }
            serde_json::to_vec(&(sorted(&pod), &template.metadata))
        }
    };
    let mut rendered = rendered.expect("a value is always valid JSON");
    if spec_hash::inputs(&cluster.spec).contains_key("azureIdentity") {
        rendered.extend(b"azure.workload.identity/use");
    }
    blake3::hash(&rendered).to_hex()[..16].to_owned()
}

/// Revision 1 always spread over zones, and made no exception for a replacement.
fn add_spread_rules(cluster: &TaskStoreCluster, spec: &mut PodSpec) {
    let is_required = cluster.spec.scheduling.spread == Spread::Required;
    let unsatisfiable = match is_required {
        true => "DoNotSchedule",
        false => "ScheduleAnyway",
    };
    let over = [ZONE, HOSTNAME].map(|key| spread(key, unsatisfiable, all_members(cluster)));
    spec.topology_spread_constraints = Some(over.into());
    if is_required {
        require(spec, apart(HOSTNAME, all_members(cluster)));
    }
}

fn sorted(pod: &PodSpec) -> Value {
    let mut fields = json!(pod);
    fields.sort_all_objects();
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::cluster;

    /// The hashes are those that the first release recorded on its pods. If this test fails, an upgrade from that
    /// release restarts the members of every user.
    #[test]
    fn pods_of_the_first_release_are_recognised() {
        let named = |name: &str| json!({"name": name});
        let affinity = json!({
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
            ]}},
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "loud"}}},
            ]},
        });
        let backup = json!({"destination": {
            "url": "file:///backups", "volumeClaim": named("nfs"), "credentials": named("bucket"),
            "encryptionKeys": named("locks"),
        }});
        let app = json!({
            "metadata": {"labels": {"team": "mail"}, "annotations": {"prometheus.io/scrape": "true"}},
            "spec": {
                "initContainers": [
                    {"name": "migrate", "image": "mailer:1", "args": ["migrate"]},
                    {"name": "logs", "image": "logs:1", "restartPolicy": "Always"},
                ],
                "containers": [{
                    "name": "app", "image": "mailer:1", "env": [{"name": "TASKSTORE_CA_FILE", "value": "/mine/ca.crt"}],
                    "volumeMounts": [{"name": "mine", "mountPath": "/mine"}],
                    "resources": {"requests": {"cpu": 1}},
                }],
                "volumes": [{"name": "mine", "configMap": named("mine")}],
                "nodeSelector": {"disk": "fast"},
                "tolerations": [{"key": "mail", "operator": "Exists"}],
                "imagePullSecrets": [named("theirs")],
                "securityContext": {"runAsUser": 1000, "runAsNonRoot": false, "fsGroup": 7},
                "terminationGracePeriodSeconds": 60,
                "topologySpreadConstraints": [
                    {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"},
                ],
                "serviceAccountName": "mailer",
                "dnsConfig": {"searches": ["example.org"]},
                "enableServiceLinks": true,
            },
        });
        let small = json!({"spec": {"containers": [{"name": "app", "image": "app:1"}], "affinity": affinity}});
        let bucket = json!({"destination": {"url": "s3://b", "credentials": named("bucket")}});
        let azure = json!({"destination": {"url": "azure://b", "account": "a"}});
        #[rustfmt::skip]
        let made = [
            ("bbf3de0f1135e660", json!({})),
            ("cf7baa3de7359988", json!({"backup": bucket})),
            ("f4c12e4f9641f972", json!({"tls": {"clientCaSecretName": "apps"}})),
            ("f292168b7c1b3ba3", json!({"tls": {"secretName": "web"}})),
            ("c162f26e938994c6", json!({"scheduling": {"spread": "Required"}})),
            ("c3a62879e78696d3", json!({"storage": {"logBudget": "2Gi"}})),
            ("5f4999f5b93f0f16", json!({"backup": azure, "serviceAccountName": "s3"})),
            ("384e302d89954afa", json!({
                "backup": backup, "imagePullPolicy": "Always", "imagePullSecrets": [named("ours")],
                "resources": {"requests": {"cpu": 1, "memory": "1Gi"}, "limits": {"memory": "2Gi"}},
                "scheduling": {
                    "affinity": affinity, "spread": "Required", "nodeSelector": {"pool": "db"},
                    "tolerations": [{"key": "db", "operator": "Exists"}], "priorityClassName": "high",
                },
            })),
            ("81b3184943854b5f", json!({"template": small})),
            ("bc0bd6e0ae8daa0e", json!({
                "template": small, "scheduling": {"spread": "Required"}, "tls": {"secretName": "web"},
            })),
            ("e90edfe1df244cb6", json!({
                "template": app, "backup": backup, "imagePullSecrets": [named("ours")],
                "scheduling": {"nodeSelector": {"pool": "db"}, "priorityClassName": "high"},
            })),
        ];
        for (recorded, spec) in made {
            let hash = template_hash(&cluster(spec.clone()), 1);
            assert_eq!(hash.as_deref(), Some(recorded), "{spec}");
        }
    }

    #[test]
    fn a_field_unknown_to_revision_1_outdates_its_pods() {
        let assigned = cluster(json!({"userIds": "Assigned"}));
        let today = template_hash(&assigned, RENDERER_REVISION);
        assert_eq!(template_hash(&assigned, 1), today);
        assert_eq!(template_hash(&assigned, RENDERER_REVISION + 1), None);
    }
}
