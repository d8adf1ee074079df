//! Builds the pod of a restore test. It has the members' bucket access and resources, but belongs to no Service or PDB,
//! contacts no member and keeps no data.

use crds::destination::{Destination, Lineage};
use crds::names::{self, annotation, label};
use crds::time::RestoreUpto;
use crds::{TaskStoreCluster, quantity};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::mounts::mount;
use super::template::template;
use super::{add_metadata, labels, manifest, metadata, restore, string_map};
use crate::world::{BackupAccess, cluster_name, recorded};

pub const CONTAINER: &str = "drill";
const SCRATCH: &str = "scratch";
const SCRATCH_DIR: &str = "/scratch";
const SCRATCH_BYTES_MIN: u64 = 128 << 20;
const EPHEMERAL_STORAGE: &str = "ephemeral-storage";
/// The file whose content the kubelet shows as the termination message of a container.
const REPORT: &str = "/dev/termination-log";
/// A restore test that takes longer is killed and reported as interrupted.
const SECONDS_MAX: i64 = 6 * 3600;

pub fn build(
    cluster: &TaskStoreCluster,
    from: &Destination,
    lineage: &Lineage,
    location: &str,
    image: &str,
) -> Pod {
    let access = BackupAccess::of(from);
    let mut labels = labels(cluster);
    labels.insert(label::APP_COMPONENT.into(), label::COMPONENT_DRILL.into());
    labels.extend(access.labels());
    let mut metadata = ObjectMeta {
        labels: Some(labels),
        annotations: Some(string_map([(annotation::DRILL_OF, location)])),
        ..metadata(cluster, names::drill(cluster_name(cluster)))
    };
    add_metadata(&mut metadata, &cluster.spec.pod_metadata);
    let argument = restore::argument(from, lineage, None, &RestoreUpto::default());
    let arguments = vec![
        "test-restore".to_owned(),
        format!("--request={argument}"),
        format!("--scratch-dir={SCRATCH_DIR}"),
        format!("--report={REPORT}"),
    ];
    let mut spec = standalone(cluster, image, arguments);
    access.mount(&mut spec);
    Pod {
        metadata,
        spec: Some(spec),
        ..Default::default()
    }
}

/// Renders a member's pod without ports and probes, and with scratch space for the restored data.
fn standalone(cluster: &TaskStoreCluster, image: &str, arguments: Vec<String>) -> PodSpec {
    let template = template(cluster);
    let containers = template.containers.into_iter().map(|member| Container {
        name: CONTAINER.into(),
        image: Some(image.to_owned()),
        args: Some(arguments.clone()),
        resources: Some(with_scratch(
            cluster,
            member.resources.clone().unwrap_or_default(),
        )),
        ports: None,
        startup_probe: None,
        liveness_probe: None,
        readiness_probe: None,
        ..member
    });
    let mut spec = PodSpec {
        subdomain: None,
        restart_policy: Some("Never".into()),
        active_deadline_seconds: Some(SECONDS_MAX),
        containers: containers.collect(),
        ..template
    };
    let scratch = json!({"name": SCRATCH, "emptyDir": {"sizeLimit": cluster.spec.storage.size}});
    mount(&mut spec, manifest(scratch), SCRATCH_DIR);
    spec
}

/// An emptyDir counts against the pod's ephemeral storage, for which some clusters set a small default limit.
fn with_scratch(
    cluster: &TaskStoreCluster,
    mut resources: ResourceRequirements,
) -> ResourceRequirements {
    let bytes = |amount: &Quantity| quantity::units(amount).unwrap_or(0);
    let capacity = recorded(cluster).capacity.as_ref();
    let data_bytes = capacity.map_or(0, |it| bytes(&it.storage.used) + bytes(&it.history));
    let limit = &cluster.spec.storage.size;
    // A restore holds the data twice.
    let request = quantity::of_bytes((2 * data_bytes + SCRATCH_BYTES_MIN).min(bytes(limit)));
    resources
        .requests
        .get_or_insert_default()
        .insert(EPHEMERAL_STORAGE.into(), request);
    resources
        .limits
        .get_or_insert_default()
        .insert(EPHEMERAL_STORAGE.into(), limit.clone());
    resources
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::resources::member_selector;

    #[test]
    fn the_pod_requests_scratch_space_for_the_stores_data() {
        let mut cluster =
            fixtures::cluster(json!({"resources": {"limits": {"ephemeral-storage": "100Mi"}}}));
        let budget = json!({"budget": "4992Mi", "used": "1Gi", "member": 4_294_967_297_u64});
        let capacity = json!({"memory": budget, "storage": budget, "history": "512Mi"});
        cluster.status.get_or_insert_default().capacity = serde_json::from_value(capacity).unwrap();
        let resources = json!(standalone(&cluster, "", Vec::new()).containers[0].resources);
        assert_eq!(resources["requests"]["ephemeral-storage"], "3200Mi");
        assert_eq!(resources["limits"]["ephemeral-storage"], "10Gi");
    }

    #[test]
    fn the_pod_has_bucket_access_but_is_not_a_member() {
        let from = json!({"url": "s3://bucket", "credentials": {"name": "keys"}});
        let cluster = fixtures::cluster(json!({
            "scheduling": {"spread": "Required"}, "backup": {"destination": from},
            "env": [{"name": "NO_PROXY", "value": ".svc"}],
        }));
        let from = &cluster.spec.backup.as_ref().unwrap().destination;
        let lineage = Lineage {
            cluster_id: "c".into(),
            incarnation: 2,
        };
        let pod = build(&cluster, from, &lineage, "about", "taskstore:1");
        let spec = pod.spec.as_ref().unwrap();
        let args = spec.containers[0].args.as_ref().unwrap();
        assert_eq!(
            *args,
            [
                "test-restore",
                "--request={\"clusterId\":\"c\",\"credentials\":\"backup\",\"incarnation\":2,\"pathStyle\":false,\
                 \"url\":\"s3://bucket\"}",
                "--scratch-dir=/scratch",
                "--report=/dev/termination-log",
                "--backup-credentials-dir=/credentials",
            ]
        );
        assert_eq!(json!(spec.containers[0].env), json!(cluster.spec.env));
        assert_eq!(spec.affinity, None, "it may run where a member does");
        let labels = pod.metadata.labels.as_ref().unwrap();
        assert!(!labels.contains_key(label::MEMBER_ID) && !labels.contains_key(label::VOTER));
        let mut selected = member_selector(&cluster).into_iter();
        assert!(selected.any(|(key, value)| labels.get(&key) != Some(&value)));
        let of_pod = |pod: &Pod| BackupAccess::of_pod(&pod.metadata, pod.spec.as_ref().unwrap());
        assert_eq!(of_pod(&pod), BackupAccess::of(from));
        let azure = Destination {
            url: "azure://container".into(),
            ..Default::default()
        };
        let pod = build(&cluster, &azure, &lineage, "b", "i");
        let by_identity = BackupAccess::of(&azure);
        assert!(by_identity.azure_identity && of_pod(&pod) == by_identity);
    }
}
