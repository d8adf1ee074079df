//! Builds the headless Service that gives members their DNS names, and the client Service. Other controllers write to
//! Services too, so only fields from the spec are set and removed.

use std::collections::BTreeMap;

use crds::TaskStoreCluster;
use crds::names::{self, ADMIN_PORT, CLIENT_PORT, PEER_PORT, annotation, label};
use crds::service::ServiceType;
use crds::template::TemplateMetadata;
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::{member_selector, metadata, spec_metadata};
use crate::world::cluster_name;

/// The client Service exposes only the first.
const PORTS: [(&str, u16); 3] = [
    ("client", CLIENT_PORT),
    ("admin", ADMIN_PORT),
    ("peers", PEER_PORT),
];

type StringMap = BTreeMap<String, String>;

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
    spec.ip_family_policy = configured
        .ip_family_policy
        .map(|policy| policy.as_str().into());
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

fn with_spec_metadata(
    cluster: &TaskStoreCluster,
    name: String,
    annotations: StringMap,
    spec: ServiceSpec,
) -> Service {
    let from_spec = TemplateMetadata {
        labels: cluster.spec.service.labels.clone(),
        annotations,
    };
    Service {
        metadata: spec_metadata::with(metadata(cluster, name), &from_spec),
        spec: Some(spec),
        status: None,
    }
}

/// Returns the merge patch that makes a Service match the spec, preserving labels and annotations set by others.
pub fn repair(found: &ObjectMeta, wanted: &Service) -> Value {
    let mut patch = spec_metadata::repair(found, &wanted.metadata);
    patch["spec"] = json!(wanted.spec);
    let kind = wanted.spec.as_ref().and_then(|spec| spec.type_.as_deref());
    if kind != Some(ServiceType::LoadBalancer.as_str()) {
        // The API server accepts this field only for load balancers, and the Service may have been one.
        patch["spec"]["loadBalancerSourceRanges"] = Value::Null;
    }
    patch
}

/// Returns the merge patch that adds the members that are not Ready to the client Service, or removes them again.
pub fn publish_unready(is_on: bool) -> Value {
    json!({
        "metadata": {"annotations": {annotation::PUBLISHES_UNREADY: is_on.then_some(label::TRUE)}},
        "spec": {"publishNotReadyAddresses": is_on.then_some(true)},
    })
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
    fn the_ip_family_is_left_to_kubernetes_unless_the_spec_sets_a_policy() {
        let mut found = json!(service(json!({})));
        assert_eq!(found["spec"].get("ipFamilyPolicy"), None);
        assert_eq!(found["spec"].get("ipFamilies"), None);
        for configured in [json!({"ipFamilyPolicy": "PreferDualStack"}), json!({})] {
            merge(
                &mut found,
                repair(&ObjectMeta::default(), &service(configured)),
            );
            assert_eq!(found["spec"]["ipFamilyPolicy"], "PreferDualStack");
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
                !spec_metadata::is_current(&before.metadata, &wanted.metadata),
                "{kind}"
            );
            merge(&mut found, repair(&before.metadata, wanted));
            let after: Service = serde_json::from_value(found.clone()).expect("a Service");
            assert!(
                spec_metadata::is_current(&after.metadata, &wanted.metadata),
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
