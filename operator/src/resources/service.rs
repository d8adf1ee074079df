//! Builds the headless Service that gives members their DNS names, and the client Service. Other controllers write to
//! Services too, so only fields from the spec are set and removed.

use std::collections::BTreeMap;

use crds::TaskStoreCluster;
use crds::names::{self, ADMIN_PORT, CLIENT_PORT, PEER_PORT, annotation};
use crds::service::ServiceType;
use crds::template::TemplateMetadata;
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::{add_metadata, annotation_of, member_selector, metadata};
use crate::world::cluster_name;

/// The client Service exposes only the first.
const PORTS: [(&str, u16); 3] = [
    ("client", CLIENT_PORT),
    ("admin", ADMIN_PORT),
    ("peers", PEER_PORT),
];

type StringMap = BTreeMap<String, String>;
type Keys = [Vec<String>; 2];

/// Builds the headless Service. It publishes members that are not Ready as well, because they must find each
/// other to become Ready.
pub fn peers(cluster: &TaskStoreCluster) -> Service {
    let name = names::peer_service(cluster_name(cluster));
    let mut spec = members(cluster, &PORTS);
    spec.cluster_ip = Some("None".into());
    spec.publish_not_ready_addresses = Some(true);
    with_spec_metadata(cluster, name, StringMap::new(), spec)
}

/// Builds the Service for clients. It selects every Ready member, because followers forward requests to the leader.
pub fn clients(cluster: &TaskStoreCluster) -> Service {
    let name = names::client_service(cluster_name(cluster));
    let configured = &cluster.spec.service;
    let mut spec = members(cluster, &PORTS[..1]);
    spec.type_ = Some(configured.kind.as_str().into());
    with_spec_metadata(cluster, name, configured.annotations.clone(), spec)
}

fn members(cluster: &TaskStoreCluster, ports: &[(&str, u16)]) -> ServiceSpec {
    let ports = ports.iter().map(|&(name, number)| ServicePort {
        name: Some(name.into()),
        port: i32::from(number),
        target_port: Some(IntOrString::Int(i32::from(number))),
        protocol: Some("TCP".into()),
        ..ServicePort::default()
    });
    ServiceSpec {
        selector: Some(member_selector(cluster)),
        ports: Some(ports.collect()),
        ..ServiceSpec::default()
    }
}

/// Returns a Service with the user's labels and annotations, and records their keys.
fn with_spec_metadata(
    cluster: &TaskStoreCluster,
    name: String,
    annotations: StringMap,
    spec: ServiceSpec,
) -> Service {
    let mut metadata = metadata(cluster, name);
    let labels = cluster.spec.service.labels.clone();
    let keys: Keys = [&labels, &annotations].map(|string_map| string_map.keys().cloned().collect());
    let configured = TemplateMetadata {
        labels,
        annotations,
    };
    add_metadata(&mut metadata, &configured);
    if keys != Keys::default() {
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(annotation::FROM_SPEC.into(), json!(keys).to_string());
    }
    Service {
        metadata,
        spec: Some(spec),
        status: None,
    }
}

/// Reads the recorded keys: those of labels, then those of annotations.
fn recorded(metadata: &ObjectMeta) -> Keys {
    let keys = annotation_of(metadata, annotation::FROM_SPEC).unwrap_or_default();
    serde_json::from_str(keys).unwrap_or_default()
}

/// Whether a Service has the labels and annotations in the spec, and none that were removed from it.
pub fn has_spec_metadata(found: &ObjectMeta, wanted: &ObjectMeta) -> bool {
    let has = |found: &Option<StringMap>, wanted: &Option<StringMap>| {
        let mut wanted = wanted.iter().flatten();
        wanted.all(|(key, value)| found.as_ref().and_then(|found| found.get(key)) == Some(value))
    };
    recorded(found) == recorded(wanted)
        && has(&found.labels, &wanted.labels)
        && has(&found.annotations, &wanted.annotations)
}

/// Returns the merge patch that makes a Service match the spec, preserving labels and annotations set by others.
pub fn repair(found: &ObjectMeta, wanted: &Service) -> Value {
    let [labels, annotations] = recorded(found);
    let change = |earlier: Vec<String>, wanted: &Option<StringMap>| -> BTreeMap<String, Value> {
        let earlier = earlier.into_iter().map(|key| (key, Value::Null));
        let wanted = wanted.iter().flatten();
        let wanted = wanted.map(|(key, value)| (key.clone(), json!(value)));
        earlier.chain(wanted).collect()
    };
    let mut annotations = change(annotations, &wanted.metadata.annotations);
    annotations
        .entry(annotation::FROM_SPEC.into())
        .or_insert(Value::Null);
    let mut patch = json!({
        "metadata": {
            "labels": change(labels, &wanted.metadata.labels),
            "annotations": annotations,
        },
        "spec": wanted.spec,
    });
    let kind = wanted.spec.as_ref().and_then(|spec| spec.type_.as_deref());
    if kind != Some(ServiceType::LoadBalancer.as_str()) {
        // The API server accepts this field only for load balancers, and the Service may have been one.
        patch["spec"]["loadBalancerSourceRanges"] = Value::Null;
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    fn service(configured: Value) -> Service {
        clients(&fixtures::cluster(json!({"service": configured})))
    }

    /// Applies a merge patch as RFC 7396 describes it.
    fn merge(into: &mut Value, patch: Value) {
        let Value::Object(patch) = patch else {
            *into = patch;
            return;
        };
        for (key, value) in patch {
            match value {
                Value::Null => _ = into.as_object_mut().and_then(|into| into.remove(&key)),
                value => merge(&mut into[key], value),
            }
        }
    }

    #[test]
    fn a_service_follows_the_spec_and_keeps_what_others_have_set() {
        let plain = service(json!({}));
        let configured = service(json!({
            "type": "LoadBalancer", "labels": {"team": "blue"}, "annotations": {"lb/internal": "true"},
        }));
        let less = service(json!({"type": "NodePort", "labels": {"team": "red"}}));
        let mut found = json!(plain);
        found["metadata"]["annotations"] = json!({"cloud/id": "lb-7"});
        found["metadata"]["labels"]["lb/internal"] = json!("of another");
        for (wanted, kind, team, internal) in [
            (&configured, "LoadBalancer", json!("blue"), json!("true")),
            (&less, "NodePort", json!("red"), Value::Null),
            (&plain, "ClusterIP", Value::Null, Value::Null),
        ] {
            let before: Service = serde_json::from_value(found.clone()).expect("a Service");
            assert!(
                !has_spec_metadata(&before.metadata, &wanted.metadata),
                "{kind}"
            );
            merge(&mut found, repair(&before.metadata, wanted));
            let after: Service = serde_json::from_value(found.clone()).expect("a Service");
            assert!(
                has_spec_metadata(&after.metadata, &wanted.metadata),
                "{kind}"
            );
            assert_eq!(found["spec"]["type"], kind);
            let metadata = &found["metadata"];
            assert_eq!(metadata["labels"]["team"], team);
            assert_eq!(metadata["annotations"]["lb/internal"], internal);
            assert_eq!(metadata["annotations"]["cloud/id"], "lb-7");
            assert_eq!(metadata["labels"]["lb/internal"], "of another");
        }
        assert_eq!(
            found["metadata"]["annotations"],
            json!({"cloud/id": "lb-7"})
        );
    }
}
