//! Lists the fields of a TaskStoreCluster's spec, from the generated schema, with values for each.
//!
//! Enums, bounds and types give most values; `given` holds values for fields with stricter rules. If a new field
//! has too few values, the test fails and names the field.

use crds::TaskStoreCluster;
use serde_json::{Map, Value, json};

/// Fewest values that a field is tested with.
pub const VALUES_MIN: usize = 3;

/// A field that holds a value. Lists, maps and embedded Kubernetes objects count as one field.
pub struct Field {
    /// Path below `spec`, separated by dots.
    pub path: String,
    schema: Value,
}

/// Returns values for fields whose format the schema does not describe.
fn given(path: &str) -> Option<Value> {
    let members = |numbers: &[u32]| -> Value {
        let ids = numbers.iter().map(|number| super::m(*number).0);
        ids.collect()
    };
    let app = |container: Value| json!({"containers": [container]});
    Some(match path {
        "access.oidc.issuer" => json!([
            "https://one.example.com",
            "https://two.example.com:8443",
            "https://one.example.com/realms/shop",
        ]),
        "autoscaling.maxMemory" => json!(["4Gi", "6Gi", 8_589_934_592_u64]),
        "autoscaling.scaleDownAfter" => json!(["1m", "1h30m", "48h"]),
        "backup.destination.url" => json!(["s3://other/a", "gs://bucket", "s3://third"]),
        "backup.destination.endpoint" => {
            json!(["http://minio:9000", "https://minio:9000", "http://other"])
        }
        "backup.drillEvery" => json!(["1m", "1h30m", "8760h"]),
        "backup.jitter" => json!(["30m", "2h", "12h"]),
        "backup.schedule" => json!(["0 3 * * *", "30 2 * * 1", "0 0 1 * *"]),
        "backup.timeZone" => json!(["Europe/Berlin", "Asia/Tokyo", "UTC"]),
        "fenced" => json!([members(&[1]), members(&[2]), members(&[1, 3]), members(&[])]),
        "grants" => json!([[{"namespace": "a", "to": "b"}], [{"namespace": "a", "to": "c"}], []]),
        "members" => json!([1, 5, 3]),
        "quotas" => json!([
            [{"namespaces": ["*"], "memory": "32Mi"}],
            [{"namespaces": ["a", "b*"], "storage": "1Gi"}],
            [{"namespaces": ["*"], "memory": "1Mi"}, {"namespaces": ["a"]}],
        ]),
        "replacement.after" => json!(["10s", "1h30m", "24h"]),
        "replicas" => json!([1, 3, 5, 7]),
        "restartedAt" => json!([
            "2026-03-01T09:00:00Z",
            "2026-03-01T09:00:01.5+01:00",
            "2026-03-02T09:00:00Z",
        ]),
        "resources.limits" => json!([{"cpu": 1.5}, {"memory": "1Gi"}, {"nvidia.com/gpu": 1}]),
        "resources.requests" => json!([{"cpu": 0.5}, {"memory": "1Gi"}, {"hugepages-2Mi": "64Mi"}]),
        "scheduling.affinity" => json!([
            {"nodeAffinity": {}},
            {"podAffinity": {}},
            {"podAntiAffinity": {}},
        ]),
        "scheduling.nodeSelector" => json!([{"pool": "blue"}, {"pool": "green"}, {"os": "linux"}]),
        "scheduling.tolerations" => json!([
            [{"key": "one", "operator": "Exists"}],
            [{"key": "two", "operator": "Exists"}],
            [{"operator": "Exists"}],
        ]),
        "storage.logBudget" => json!(["256Mi", "512Mi", "2Gi"]),
        "strategy" => json!([
            {"type": "RollingUpdate"},
            {"rollingUpdate": {"maxUnavailable": 0, "maxSurge": 2}},
            {"rollingUpdate": {"maxUnavailable": "50%"}},
        ]),
        "template.spec" => json!([
            app(json!({"name": "app", "image": "app:2"})),
            app(json!({"name": "app", "image": "app:1", "command": ["work"]})),
            app(json!({"name": "other", "image": "app:1"})),
        ]),
        _ => return None,
    })
}

/// Returns the other settings that a field needs to be valid, or to have an effect.
fn beside(path: &str) -> Value {
    match path.split('.').next() {
        _ if path.starts_with("access.oidc.") => {
            json!({"access": {"oidc": {"issuer": "https://id.example.com", "audience": "ui"}}})
        }
        _ if path == "backup.destination.account" => {
            json!({"backup": {"destination": {"url": "azure://container"}}})
        }
        _ if path.starts_with("backup.destination.volumeClaim") => {
            json!({"backup": {"destination": {"url": "file:///backups"}}})
        }
        Some("autoscaling") => {
            json!({"autoscaling": {"maxMemory": "4Gi"}, "resources": {"limits": {"memory": "1Gi"}}})
        }
        Some("backup") => json!({"backup": {"destination": {"url": "s3://bucket"}}}),
        Some("members" | "template") => {
            json!({"template": {"spec": {"containers": [{"name": "app", "image": "app:1"}]}}})
        }
        _ => json!({}),
    }
}

pub fn all() -> Vec<Field> {
    let crd = crds::schema::cluster_crd();
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let mut found = Vec::new();
    collect("", &schema["properties"]["spec"], &mut found);
    // `recovery` decides how a store begins. A later change has no effect.
    found.retain(|field| !["recovery.fromClaims", "recovery.stopBefore"].contains(&&*field.path));
    found
}

fn collect(path: &str, schema: &Value, found: &mut Vec<Field>) {
    let properties = schema["properties"].as_object();
    let Some(properties) = properties.filter(|_| given(path).is_none()) else {
        found.push(Field {
            path: path.to_owned(),
            schema: schema.clone(),
        });
        return;
    };
    for (name, below) in properties {
        let path = format!("{path}.{name}");
        collect(path.trim_start_matches('.'), below, found);
    }
}

impl Field {
    /// Whether the field's description allows every change of a store that has begun.
    pub fn may_change(&self) -> bool {
        let words = self.schema["description"].as_str().unwrap_or_default();
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        let rejected = ["Immutable", "can only grow", "can be lowered only"];
        !rejected.iter().any(|part| words.contains(part))
    }

    /// Returns specs with each value of the field, and one without the field, as far as the rules accept them.
    pub fn specs(&self, base: &Value) -> Vec<Value> {
        let mut values = match given(&self.path) {
            Some(given) => given.as_array().expect("a list of values").clone(),
            None => derived(&self.schema),
        };
        values.push(Value::Null);
        let mut specs: Vec<Value> = Vec::new();
        for value in values {
            let mut spec = base.clone();
            merge(&mut spec, beside(&self.path));
            let patch = self
                .path
                .rsplit('.')
                .fold(value, |below, key| json!({key: below}));
            merge(&mut spec, patch);
            let is_good = cluster(&spec).is_some_and(|one| crds::validate(&one, None).is_empty());
            if is_good && !specs.contains(&spec) {
                specs.push(spec);
            }
        }
        specs
    }
}

/// Parses a cluster with this spec; none if the schema would reject it.
pub fn cluster(spec: &Value) -> Option<TaskStoreCluster> {
    let object = json!({
        "apiVersion": "taskstore.dev/v1alpha1",
        "kind": "TaskStoreCluster",
        "metadata": {"name": "demo", "namespace": "shop"},
        "spec": spec,
    });
    serde_json::from_value(object).ok()
}

fn derived(schema: &Value) -> Vec<Value> {
    if let Some(words) = schema["enum"].as_array() {
        return words.clone();
    }
    if schema["x-kubernetes-int-or-string"] == true {
        return vec![json!("20Gi"), json!("30Gi"), json!(64_424_509_440_u64)];
    }
    let of = |key: &str| derived(&schema[key]);
    match schema["type"].as_str() {
        Some("boolean") => vec![json!(true), json!(false)],
        Some("integer") => {
            let least = schema["minimum"].as_i64().unwrap_or(0);
            let most = schema["maximum"].as_i64().unwrap_or(i64::MAX);
            // Steps of two, because some fields must be odd.
            let values = [least, least + 2, least + 4, most];
            values.into_iter().map(Value::from).collect()
        }
        Some("string") => vec![json!("one"), json!("two"), json!("three")],
        Some("array") => of("items").into_iter().map(|item| json!([item])).collect(),
        Some("object") if schema.get("additionalProperties").is_some() => {
            let entries = of("additionalProperties").into_iter();
            entries.map(|value| json!({"one": value})).collect()
        }
        Some("object") => objects(schema),
        _ => Vec::new(),
    }
}

/// Returns objects that have only their required fields.
fn objects(schema: &Value) -> Vec<Value> {
    let required = schema["required"].as_array().into_iter().flatten();
    let keys: Vec<&str> = required.filter_map(Value::as_str).collect();
    let nth = |number: usize| -> Option<Value> {
        let entry = |key: &&str| {
            let value = derived(&schema["properties"][*key])
                .into_iter()
                .nth(number)?;
            Some(((*key).to_owned(), value))
        };
        keys.iter()
            .map(entry)
            .collect::<Option<Map<_, _>>>()
            .map(Value::Object)
    };
    (0..VALUES_MIN).filter_map(nth).collect()
}

/// Merges a patch as in RFC 7396: null removes a key.
pub fn merge(into: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *into = patch;
        return;
    };
    if !into.is_object() {
        *into = json!({});
    }
    let into = into.as_object_mut().expect("made one");
    for (key, value) in patch {
        if value.is_null() {
            into.remove(&key);
        } else {
            merge(into.entry(key).or_insert(Value::Null), value);
        }
    }
}
