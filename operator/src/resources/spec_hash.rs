//! Detects outdated pods by hashing the spec fields that a pod is rendered from.
//!
//! The rendered pod is not hashed. So a change of the renderer needs nothing here: running pods stay as they
//! are, and get the new rendering when the user next changes one of these fields.
//!
//! New spec fields are hashed automatically. A new field must not be serialized when it has its default, or an operator
//! upgrade restarts all members; the golden hash test catches this.

use std::collections::{BTreeMap, BTreeSet};

use crds::{TaskStoreClusterSpec, quantity};
use serde_json::{Value, json};

use crate::world::{BackupAccess, digest};

/// Version of the hash algorithm. Each pod records it next to its hash, and a hash of another version is not compared.
pub const RENDERER_REVISION: u32 = 2;
/// JSON pointers of the spec fields that need no new pod. Changing any other field recreates the pods.
const WITHOUT_A_NEW_POD: &[&str] = &[
    "/access",
    "/autoscaling",
    "/backup",
    "/defaultAccess",
    "/featureLevel",
    "/fenced",
    "/grants",
    "/hibernated",
    "/image",
    "/members",
    "/paused",
    "/quotas",
    "/recovery",
    "/replacement",
    "/replicas",
    "/restartedAt",
    "/restoredBy",
    "/service",
    "/serviceAccountMetadata",
    "/storage",
    "/strategy",
    "/tls",
    "/tls/hostNames",
    "/tls/rotate",
];
/// Exceptions within those fields.
const WITH_A_NEW_POD: &[&str] = &[
    "/access/tokensSecretName",
    "/backup/destination/credentials",
    "/backup/destination/encryptionKeys",
    "/backup/destination/volumeClaim",
    "/serviceAccountMetadata/annotations",
];

/// Returns the fields by which the pods of two specs differ, images included, like `spec.resources`.
pub fn changed(before: &TaskStoreClusterSpec, spec: &TaskStoreClusterSpec) -> BTreeSet<String> {
    let [before, now] = [before, spec].map(|spec| {
        let mut fields = inputs(spec);
        fields.insert("/image".into(), json!(spec.image));
        fields.insert("/template".into(), json!(spec.template));
        fields
    });
    let fields = before.keys().chain(now.keys());
    let fields = fields.filter(|field| before.get(*field) != now.get(*field));
    let named = fields.map(|field| match field.as_str() {
        "logBytes" => "spec.storage.logBudget".into(),
        "azureIdentity" => "spec.backup.destination".into(),
        pointer => format!("spec{}", pointer.replace('/', ".")),
    });
    named.collect()
}

pub fn hash(spec: &TaskStoreClusterSpec) -> String {
    digest(&inputs(spec))
}

fn inputs(spec: &TaskStoreClusterSpec) -> BTreeMap<String, Value> {
    let mut fields = json!(spec);
    leave_out_images(&mut fields);
    fields.sort_all_objects();
    let parts = |of: &'static str| {
        let parts = fields.pointer(of).and_then(Value::as_object);
        let parts = parts.into_iter().flatten();
        parts.map(move |(name, value)| (format!("{of}/{name}"), value.clone()))
    };
    // Hash the fields of `tls` individually, so that new ones are included.
    let mut inputs: BTreeMap<_, _> = parts("").chain(parts("/tls")).collect();
    inputs.retain(|field, _| !WITHOUT_A_NEW_POD.contains(&field.as_str()));
    let needed = WITH_A_NEW_POD.iter();
    inputs.extend(needed.filter_map(|part| Some(((*part).into(), fields.pointer(part)?.clone()))));
    // Equal quantities have several spellings, which must give the same hash.
    let log_bytes = json!(quantity::units(&spec.storage.log_budget));
    inputs.insert("logBytes".into(), log_bytes);
    let backup = spec.backup.as_ref();
    if backup.is_some_and(|policy| BackupAccess::of(&policy.destination).azure_identity) {
        inputs.insert("azureIdentity".into(), json!(true));
    }
    inputs
}

fn leave_out_images(spec: &mut Value) {
    for list in ["containers", "initContainers"] {
        let containers = spec.pointer_mut(&format!("/template/spec/{list}"));
        let containers = containers.and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let is_sidecar = container["restartPolicy"] == "Always";
            if let Some(fields) = container.as_object_mut()
                && (list == "containers" || is_sidecar)
            {
                fields.remove("image");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash_of(spec: Value) -> String {
        hash(&serde_json::from_value(spec).expect("a spec"))
    }

    /// If this test fails, the next operator restarts the members of every user. Most likely a new field of the
    /// spec is serialized with its default.
    #[test]
    fn the_same_spec_has_the_same_hash_in_every_release() {
        let app = json!({"name": "app", "image": "app:1"});
        #[rustfmt::skip]
        let always = [
            (json!({}), "a8c77f60d8e005a5"),
            (
                json!({"scheduling": {"spread": "Required"}, "resources": {"limits": {"memory": "1Gi"}}}),
                "6eac6699131c703f",
            ),
            (
                json!({"template": {"spec": {"containers": [app]}}, "userIds": "Assigned"}),
                "c21fdffcbebc9a14",
            ),
        ];
        for (spec, hash) in always {
            assert_eq!(hash_of(spec.clone()), hash, "{spec}");
        }
    }

    #[test]
    fn the_hash_covers_exactly_the_fields_that_need_a_new_pod() {
        let named = |name: &str| json!({"name": name});
        let backup = |url: &str, more: Value| {
            let mut destination = json!({"url": url});
            destination
                .as_object_mut()
                .unwrap()
                .extend(more.as_object().unwrap().clone());
            json!({"backup": {"destination": destination}})
        };
        for spec in [
            backup("azure://backups", json!({})),
            backup("s3://backups", json!({"credentials": named("bucket")})),
            backup("s3://backups", json!({"encryptionKeys": named("locks")})),
            backup("file:///backups", json!({"volumeClaim": named("nfs")})),
            json!({"serviceAccountName": "s3"}),
            json!({"serviceAccountMetadata": {"annotations": {"example.org/role": "backups"}}}),
            json!({"env": [{"name": "NO_PROXY", "value": ".svc"}]}),
            json!({"storage": {"logBudget": "2Gi"}}),
            json!({"resources": {"limits": {"cpu": 2}}}),
            json!({"tls": {"secretName": "web"}}),
            json!({"tls": {"clientCaSecretName": "apps"}}),
            json!({"access": {"tokensSecretName": "tokens"}}),
            json!({"scheduling": {"spread": "Required"}}),
            json!({"scheduling": {"priorityClassName": "high"}}),
            json!({"imagePullPolicy": "Always"}),
            json!({"imagePullSecrets": [named("registry")]}),
            json!({"podMetadata": {"labels": {"team": "blue"}}}),
            json!({"userIds": "Assigned"}),
            json!({"template": {"spec": {"containers": [named("app")]}}}),
        ] {
            assert_ne!(hash_of(spec.clone()), hash_of(json!({})), "{spec}");
        }
        for spec in [
            backup("s3://backups", json!({})),
            json!({"serviceAccountMetadata": {"labels": {"team": "blue"}}, "env": []}),
            json!({"storage": {"labels": {"team": "blue"}, "annotations": {"note": "a"}}}),
            json!({"replicas": 5, "image": "taskstore:2", "storage": {"size": "20Gi", "logBudget": "1024Mi"}}),
            json!({"access": {"rules": [{"to": [{"token": "a"}], "may": ["Read"]}], "revoked": "leaked"}}),
            json!({"access": {"oidc": {"issuer": "https://id.example.org", "audience": "a"}}}),
            json!({"featureLevel": 6, "defaultAccess": "Open"}),
            json!({"members": 3, "replicas": 10}),
            json!({"autoscaling": {"maxMemory": "8Gi", "maxStorage": "64Gi"}}),
            json!({"backup": {"destination": {"url": "s3://b"}, "whenRecreated": "Restore", "ignorePredecessors": ["a"]}}),
            json!({"backup": {"destination": {"url": "s3://b"}, "jitter": "2h"}}),
            json!({"quotas": [{"namespaces": ["*"], "memory": "32Mi"}]}),
            json!({"service": {"type": "LoadBalancer"}, "tls": {"hostNames": ["tasks.example.org"]}}),
        ] {
            assert_eq!(hash_of(spec.clone()), hash_of(json!({})), "{spec}");
        }
    }
}
