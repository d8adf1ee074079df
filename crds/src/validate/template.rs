//! Rejects pod templates that would break the member in the same pod. Everything else is left to a dry run against the
//! API server.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::Value;

use super::Violation;
use crate::cluster::TaskStoreCluster;
use crate::names::{
    BACKUP_FOLDER_VOLUME, BACKUP_KEYS_VOLUME, BACKUP_VOLUME, CA_VOLUME, CLIENT_PORT,
    CLIENTS_CA_VOLUME, DATA_VOLUME, HEALTH_PORT, MEMBER_CONTAINER, SIZE_VOLUME, TLS_VOLUME,
    TOKENS_VOLUME, label,
};
use crate::template::PodSpecError;

const OWN_PORTS: RangeInclusive<i32> = CLIENT_PORT as i32..=HEALTH_PORT as i32;
const OWN_VOLUMES: [&str; 9] = [
    SIZE_VOLUME,
    TOKENS_VOLUME,
    DATA_VOLUME,
    TLS_VOLUME,
    CA_VOLUME,
    CLIENTS_CA_VOLUME,
    BACKUP_VOLUME,
    BACKUP_KEYS_VOLUME,
    BACKUP_FOLDER_VOLUME,
];
const OWN_PREFIX: &str = "taskstore.dev/";
const OWN_LABELS: [&str; 3] = [label::APP_NAME, label::APP_COMPONENT, label::MANAGED_BY];
/// Most charts set these. The template's name replaces ours, and the pods stay managed by the operator.
const TEMPLATE_LABELS: [&str; 2] = [label::APP_NAME, label::MANAGED_BY];

pub fn violations(cluster: &TaskStoreCluster) -> Vec<Violation> {
    let (pods, service) = (&cluster.spec.pod_metadata, &cluster.spec.service);
    let mut found = metadata("spec.podMetadata", &pods.labels, &pods.annotations);
    found.extend(metadata(
        "spec.service",
        &service.labels,
        &service.annotations,
    ));
    let Some(template) = &cluster.spec.template else {
        return found;
    };
    let theirs = &template.metadata;
    let mut labels = theirs.labels.clone();
    labels.retain(|key, _| !TEMPLATE_LABELS.contains(&key.as_str()));
    found.extend(metadata(
        "spec.template.metadata",
        &labels,
        &theirs.annotations,
    ));
    for name in cluster.spec.rolling_update().malformed() {
        let field = format!("spec.strategy.rollingUpdate.{name}");
        let message = format!("{field} must be a number of pods, or a percentage such as 25%");
        found.push(Violation::new(field, message));
    }
    let pod = match template.pod_spec() {
        Ok(pod) => pod,
        Err(PodSpecError { path, why }) => {
            found.push(violation(path, format!("is not valid in a pod: {why}")));
            return found;
        }
    };
    let read = serde_json::to_value(&pod).unwrap_or_default();
    let mut lost = Vec::new();
    dropped("", &Value::Object(template.spec.clone()), &read, &mut lost);
    let unknown = "is not a pod field known to this operator, and would be dropped";
    found.extend(lost.into_iter().map(|path| violation(path, unknown)));
    found.extend(pod_fields(&pod));
    found.extend(scheduling(cluster, &pod));
    found.extend(volumes(&pod));
    if pod.containers.is_empty() {
        let text = "must have at least one container; omit spec.template to disable sidecar mode";
        found.push(violation("containers", text));
    }
    for (path, container) in containers(&pod) {
        found.extend(container_violations(&path, container));
    }
    found
}

/// Builds a violation for the field at `path` below the template's spec.
fn violation(path: impl Display, message: impl Display) -> Violation {
    let field = format!("spec.template.spec.{path}");
    Violation::new(field.clone(), format!("{field} {message}"))
}

pub(super) fn metadata(
    path: &str,
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> Vec<Violation> {
    let rejected = |kind: &str, key: &String| {
        let field = format!("{path}.{kind}[{key}]");
        let message = format!("{field} is reserved for the operator");
        Violation::new(field, message)
    };
    let is_own = |key: &&String| key.starts_with(OWN_PREFIX);
    let is_own_label = |key: &&String| is_own(key) || OWN_LABELS.contains(&key.as_str());
    let labels = labels.keys().filter(is_own_label);
    let annotations = annotations.keys().filter(is_own);
    labels
        .map(|key| rejected("labels", key))
        .chain(annotations.map(|key| rejected("annotations", key)))
        .collect()
}

fn pod_fields(pod: &PodSpec) -> Vec<Violation> {
    let is_true = |flag: Option<bool>| flag == Some(true);
    let is_other = |word: &Option<String>, only: &str| word.as_deref().is_some_and(|w| w != only);
    let rejected = [
        (
            is_true(pod.host_network),
            "hostNetwork",
            "is not allowed: each member needs its own IP address and ports",
        ),
        (
            is_true(pod.host_pid),
            "hostPID",
            "is not allowed: it would expose the member to every process on the node",
        ),
        (
            is_true(pod.share_process_namespace),
            "shareProcessNamespace",
            "is not allowed: any container could read the member's keys or kill its process",
        ),
        (
            pod.node_name.is_some(),
            "nodeName",
            "is not allowed: the scheduler must place a member with its volume",
        ),
        (
            pod.active_deadline_seconds.is_some(),
            "activeDeadlineSeconds",
            "is not allowed: it would terminate the member",
        ),
        (
            is_other(&pod.restart_policy, "Always"),
            "restartPolicy",
            "must be Always: a pod that terminates takes its member down",
        ),
        (
            is_other(&pod.dns_policy, "ClusterFirst"),
            "dnsPolicy",
            "must be ClusterFirst: members discover each other through cluster DNS",
        ),
        (
            pod.hostname.is_some(),
            "hostname",
            "is not allowed: it is part of the member's DNS name",
        ),
        (
            pod.hostname_override.is_some(),
            "hostnameOverride",
            "is not allowed: it is part of the member's DNS name",
        ),
        (
            pod.subdomain.is_some(),
            "subdomain",
            "is not allowed: it is part of the member's DNS name",
        ),
        (
            is_true(pod.set_hostname_as_fqdn),
            "setHostnameAsFQDN",
            "is not allowed: a member's FQDN can exceed the host name length limit",
        ),
        (
            pod.service_account.is_some(),
            "serviceAccount",
            "is deprecated: use serviceAccountName",
        ),
    ];
    rejected
        .into_iter()
        .filter(|(is_set, ..)| *is_set)
        .map(|(_, field, message)| violation(field, message))
        .collect()
}

/// Rejects template fields that conflict with `spec.scheduling`.
fn scheduling(cluster: &TaskStoreCluster, pod: &PodSpec) -> Vec<Violation> {
    let ours = &cluster.spec.scheduling;
    let mut found = Vec::new();
    if ours.affinity.is_some() && pod.affinity.is_some() {
        found.push(violation(
            "affinity",
            "conflicts with spec.scheduling.affinity",
        ));
    }
    if ours.priority_class_name.is_some() && pod.priority_class_name.is_some() {
        let text = "conflicts with spec.scheduling.priorityClassName";
        found.push(violation("priorityClassName", text));
    }
    let theirs = pod.node_selector.iter().flatten();
    for (key, value) in theirs {
        if ours.node_selector.get(key).is_some_and(|own| own != value) {
            let text = "conflicts with spec.scheduling.nodeSelector";
            found.push(violation(format!("nodeSelector[{key}]"), text));
        }
    }
    found
}

fn volumes(pod: &PodSpec) -> Vec<Violation> {
    let volumes = pod.volumes.iter().flatten().enumerate();
    volumes
        .filter(|(_, volume)| OWN_VOLUMES.contains(&volume.name.as_str()))
        .map(|(index, volume)| {
            let text = format!("must not be {}: that volume name is reserved", volume.name);
            violation(format!("volumes[{index}].name"), text)
        })
        .collect()
}

fn containers(pod: &PodSpec) -> impl Iterator<Item = (String, &Container)> {
    let listed = |name: &'static str, containers: &'_ [Container]| {
        let path = move |index| format!("{name}[{index}]");
        (0..containers.len()).map(path).collect::<Vec<_>>()
    };
    let init = pod.init_containers.as_deref().unwrap_or_default();
    let paths = listed("initContainers", init);
    let more = listed("containers", &pod.containers);
    let all = init.iter().chain(&pod.containers);
    paths.into_iter().chain(more).zip(all)
}

fn container_violations(path: &str, container: &Container) -> Vec<Violation> {
    let mut found = Vec::new();
    if container.name == MEMBER_CONTAINER {
        let text = format!("must not be {MEMBER_CONTAINER}: that container name is reserved");
        found.push(violation(format!("{path}.name"), text));
    }
    let policy = container.restart_policy.as_deref();
    if policy.is_some_and(|policy| policy != "Always") {
        let text = "must be Always: a pod whose containers have exited takes its member down";
        found.push(violation(format!("{path}.restartPolicy"), text));
    }
    for (index, rule) in container.restart_policy_rules.iter().flatten().enumerate() {
        if rule.action == "RestartAllContainers" {
            let text = "must not be RestartAllContainers: it would restart the member";
            found.push(violation(
                format!("{path}.restartPolicyRules[{index}].action"),
                text,
            ));
        }
    }
    for (index, port) in container.ports.iter().flatten().enumerate() {
        if OWN_PORTS.contains(&port.container_port) {
            let text = format!(
                "must not be {}: ports {} to {} are reserved",
                port.container_port,
                OWN_PORTS.start(),
                OWN_PORTS.end()
            );
            found.push(violation(
                format!("{path}.ports[{index}].containerPort"),
                text,
            ));
        }
    }
    let mounts = container
        .volume_mounts
        .iter()
        .flatten()
        .map(|one| &one.name);
    let devices = container
        .volume_devices
        .iter()
        .flatten()
        .map(|one| &one.name);
    let mounts = mounts.enumerate().map(|at| ("volumeMounts", at));
    let devices = devices.enumerate().map(|at| ("volumeDevices", at));
    for (list, (index, name)) in mounts.chain(devices) {
        if OWN_VOLUMES.contains(&name.as_str()) {
            let text = format!("must not be {name}: only the member can mount that volume");
            found.push(violation(format!("{path}.{list}[{index}].name"), text));
        }
    }
    found
}

/// Collects the paths of non-null fields in `raw` that did not survive parsing.
fn dropped(path: &str, raw: &Value, read: &Value, lost: &mut Vec<String>) {
    let below = |key: &str| match path {
        "" => key.to_owned(),
        path => format!("{path}.{key}"),
    };
    match (raw, read) {
        (Value::Object(raw), Value::Object(read)) => {
            for (key, value) in raw.iter().filter(|(_, value)| !value.is_null()) {
                match read.get(key) {
                    Some(known) => dropped(&below(key), value, known, lost),
                    None => lost.push(below(key)),
                }
            }
        }
        (Value::Array(raw), Value::Array(read)) => {
            for (index, (raw, read)) in raw.iter().zip(read).enumerate() {
                dropped(&format!("{path}[{index}]"), raw, read, lost);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests;
