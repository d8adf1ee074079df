//! Tests of pod template validation.

use super::*;
use serde_json::json;

/// Returns the violations of a minimal sidecar-mode cluster with `value` set at a JSON pointer.
fn violations_with(pointer: &str, value: Value) -> Vec<Violation> {
    let mut cluster = json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster",
        "metadata": {"name": "demo"},
        "spec": {"template": {"metadata": {}, "spec": {
            "initContainers": [{"name": "wait", "image": "app:1"}],
            "containers": [{"name": "app", "image": "app:1"}],
            "volumes": [{"name": "cache", "emptyDir": {}}],
        }}},
    });
    let (parent, key) = pointer.rsplit_once('/').unwrap();
    let parent = cluster.pointer_mut(parent).unwrap();
    match parent {
        Value::Array(items) => items[key.parse::<usize>().unwrap()] = value,
        parent => parent[key] = value,
    }
    violations(&serde_json::from_value(cluster).unwrap())
}

#[test]
fn rejects_fields_that_would_break_the_member() {
    const POD: &str = "/spec/template/spec";
    #[rustfmt::skip]
    let table = [
        ("hostNetwork", json!(true), "hostNetwork", "its own IP address"),
        ("hostPID", json!(true), "hostPID", "every process on the node"),
        ("shareProcessNamespace", json!(true), "shareProcessNamespace", "keys"),
        ("nodeName", json!("n1"), "nodeName", "scheduler"),
        ("activeDeadlineSeconds", json!(60), "activeDeadlineSeconds", "terminate the member"),
        ("restartPolicy", json!("Never"), "restartPolicy", "must be Always"),
        ("dnsPolicy", json!("None"), "dnsPolicy", "must be ClusterFirst"),
        ("hostname", json!("me"), "hostname", "DNS name"),
        ("subdomain", json!("us"), "subdomain", "DNS name"),
        ("setHostnameAsFQDN", json!(true), "setHostnameAsFQDN", "length limit"),
        ("serviceAccount", json!("me"), "serviceAccount", "serviceAccountName"),
        ("containers", json!([]), "containers", "at least one"),
        ("containers", json!("app"), "containers", "invalid type: string"),
        ("containers/0/name", json!("taskstore"), "containers[0].name", "container name is reserved"),
        ("initContainers/0/name", json!("taskstore"), "initContainers[0].name", "container name is reserved"),
        ("containers/0/ports", json!([{"containerPort": 80}, {"containerPort": 7403}]),
            "containers[0].ports[1].containerPort", "7400 to 7403"),
        ("initContainers/0/restartPolicy", json!("OnFailure"), "initContainers[0].restartPolicy", "must be Always"),
        ("containers/0/restartPolicy", json!("Never"), "containers[0].restartPolicy", "must be Always"),
        ("containers/0/volumeMounts", json!([{"name": "tls", "mountPath": "/keys"}]),
            "containers[0].volumeMounts[0].name", "only the member"),
        ("containers/0/volumeDevices", json!([{"name": "data", "devicePath": "/dev/x"}]),
            "containers[0].volumeDevices[0].name", "only the member"),
        ("volumes/0/name", json!("data"), "volumes[0].name", "volume name is reserved"),
        ("volumes/0/name", json!("tls"), "volumes[0].name", "volume name is reserved"),
        ("volumes/0/name", json!("taskstore-ca"), "volumes[0].name", "volume name is reserved"),
        ("containers/0/imagee", json!("app:1"), "containers[0].imagee", "would be dropped"),
        ("containers/0/livenessProbe", json!({"httpGet": {"port": 80, "paht": "/"}}),
            "containers[0].livenessProbe.httpGet.paht", "would be dropped"),
        ("containers/0/restartPolicyRules", json!([{"action": "RestartAllContainers"}]),
            "containers[0].restartPolicyRules[0].action", "restart the member"),
        ("hostnameOverride", json!("me"), "hostnameOverride", "DNS name"),
        ("containers/0/env", json!([{"name": "A", "value": 1}]), "containers[0].env[0].value", "invalid type"),
    ];
    for (pointer, value, field, text) in table {
        let found = violations_with(&format!("{POD}/{pointer}"), value);
        assert_eq!(found.len(), 1, "{pointer}: {found:?}");
        assert_eq!(found[0].field, format!("spec.template.spec.{field}"));
        assert!(found[0].message.starts_with(found[0].field.as_ref()));
        assert!(found[0].message.contains(text), "{}", found[0].message);
    }
    for (kind, key) in [
        ("labels", "taskstore.dev/voter"),
        ("labels", "app.kubernetes.io/component"),
        ("annotations", "taskstore.dev/image"),
    ] {
        for whose in ["template.metadata", "podMetadata", "service"] {
            let (path, field) = match whose {
                "template.metadata" => {
                    (format!("/spec/template/metadata/{kind}"), json!({key: "x"}))
                }
                whose => (format!("/spec/{whose}"), json!({kind: {key: "x"}})),
            };
            let found = violations_with(&path, field);
            assert_eq!(found.len(), 1, "{found:?}");
            assert_eq!(found[0].field, format!("spec.{whose}.{kind}[{key}]"));
        }
    }
}

#[test]
fn rejects_conflicts_with_spec_scheduling() {
    let template = json!({"spec": {
        "containers": [{"name": "app", "image": "app:1"}],
        "affinity": {}, "priorityClassName": "high", "nodeSelector": {"disk": "fast", "zone": "a"},
    }});
    let spec = |scheduling: Value| json!({"template": template, "scheduling": scheduling});
    let both = json!({
        "affinity": {}, "priorityClassName": "low", "nodeSelector": {"disk": "slow", "zone": "a"},
    });
    let found = violations_with("/spec", spec(both));
    let fields: Vec<&str> = found.iter().map(|found| found.field.as_ref()).collect();
    assert_eq!(
        fields,
        [
            "spec.template.spec.affinity",
            "spec.template.spec.priorityClassName",
            "spec.template.spec.nodeSelector[disk]"
        ]
    );
    assert_eq!(violations_with("/spec", spec(json!({}))), []);
}

#[test]
fn accepts_typical_app_settings() {
    let table = [
        ("metadata/labels", json!({"team": "blue"})),
        (
            "metadata/annotations",
            json!({"prometheus.io/scrape": "true"}),
        ),
        ("spec/serviceAccountName", json!("mailer")),
        ("spec/automountServiceAccountToken", json!(true)),
        ("spec/terminationGracePeriodSeconds", json!(60)),
        (
            "spec/securityContext",
            json!({"runAsUser": 1000, "fsGroup": 2000}),
        ),
        ("spec/hostNetwork", json!(false)),
        ("spec/hostname", Value::Null),
        (
            "spec/readinessGates",
            json!([{"conditionType": "example.com/in"}]),
        ),
        ("spec/initContainers/0/restartPolicy", json!("Always")),
        (
            "spec/containers/0/ports",
            json!([{"containerPort": 8080, "name": "http"}]),
        ),
        (
            "spec/containers/0/resources",
            json!({"requests": {"cpu": 1}}),
        ),
        (
            "spec/containers/0/volumeMounts",
            json!([{"name": "cache", "mountPath": "/c"}]),
        ),
    ];
    for (pointer, value) in table {
        let found = violations_with(&format!("/spec/template/{pointer}"), value);
        assert_eq!(found, [], "{pointer}");
    }
}
