//! Renders the pod of one member from the spec and the member's identity.
//!
//! `template` has the parts that all members share. In sidecar mode, `sidecar` adds the app containers.
//!
//! Changing the rendering restarts nothing: pods pick it up when the user next changes a hashed field (`spec_hash`).

use std::collections::BTreeMap;

use crds::cluster::UserIds;
use crds::job::Job;
use crds::names::{self, DATA_VOLUME, MEMBER_CONTAINER, TLS_VOLUME, annotation, label};
use crds::{MemberId, TaskStoreCluster, quantity};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;
use taskstore_proto::level::Level;

use super::mounts::{entries, from_pvc, mount, projected};
use super::placement::{self, Placement};
use super::secret::{CA_CERTIFICATE, CLIENT_CERTIFICATE, CLIENT_KEY, PEER_CERTIFICATE, PEER_KEY};
use super::spec_hash::{self, RENDERER_REVISION};
use super::template::{SHUTDOWN_DELAY_MS, template};
use super::{
    add_metadata, client_access, manifest, member_labels, metadata, restore, sidecar, string_map,
    volume_size,
};
use crate::world::sizes::Memory;
use crate::world::{
    BackupAccess, Observed, RestoreRequest, StartMode, cluster_name, default_access, job, level,
    namespace, recorded,
};

const DATA_DIR: &str = "/data";
const TLS_DIR: &str = "/tls";

#[derive(Clone, Debug)]
pub struct Identity<'a> {
    pub cluster_id: &'a str,
    pub member: MemberId,
    pub volume: &'a str,
    pub volume_uid: &'a str,
    /// Set for `StartMode::Restore`.
    pub restore: Option<&'a RestoreRequest>,
    pub placement: Placement,
}

impl Identity<'_> {
    /// A placeholder that matches no real member, because incarnations start at 1.
    pub const PLACEHOLDER: Identity<'static> = Identity {
        cluster_id: "",
        member: MemberId(0),
        volume: "",
        volume_uid: "",
        restore: None,
        placement: Placement {
            replaces: None,
            has_zones: false,
        },
    };
}

pub fn build(
    cluster: &TaskStoreCluster,
    identity: &Identity<'_>,
    image: &str,
    start: StartMode,
    is_voter: bool,
) -> Pod {
    let mut labels = member_labels(cluster, identity.cluster_id, identity.member);
    if is_voter {
        labels.insert(label::VOTER.into(), label::TRUE.into());
    }
    if let Some(replaced) = identity.placement.replaces {
        labels.insert(label::REPLACES.into(), replaced.to_string());
    }
    if let Some(access) = access(cluster, identity, start) {
        labels.extend(access.labels());
    }
    let mut annotations = hash_annotations(cluster);
    annotations.insert(
        annotation::VOLUME_SIZE.into(),
        volume_size::bytes(cluster).to_string(),
    );
    if cluster.spec.image.as_deref() == Some(image) {
        annotations.insert(annotation::IMAGE.into(), image.to_owned());
    }
    if let Some(requested) = &cluster.spec.restarted_at {
        annotations.insert(annotation::RESTARTED_AT.into(), requested.0.to_string());
    }
    let name = names::pod(cluster_name(cluster), identity.member);
    let mut metadata = ObjectMeta {
        labels: Some(labels),
        annotations: Some(annotations),
        ..metadata(cluster, name)
    };
    if let Some(app) = sidecar::App::of(cluster) {
        app.mark(&mut metadata);
    }
    add_metadata(&mut metadata, &cluster.spec.pod_metadata);
    // The PDB protects the quorum, so an autoscaler may evict a member unless the user says otherwise.
    let annotations = metadata.annotations.get_or_insert_default();
    let safe_to_evict = annotations.entry(annotation::SAFE_TO_EVICT.into());
    safe_to_evict.or_insert(label::TRUE.into());
    Pod {
        metadata,
        spec: Some(spec(cluster, identity, image, start)),
        ..Default::default()
    }
}

/// Returns the annotations that say which spec a pod matches.
pub fn hash_annotations(cluster: &TaskStoreCluster) -> BTreeMap<String, String> {
    let (hash, revision) = (
        spec_hash::hash(&cluster.spec),
        RENDERER_REVISION.to_string(),
    );
    let mut annotations = string_map([
        (annotation::TEMPLATE_HASH, &hash),
        (annotation::RENDERER_REVISION, &revision),
    ]);
    annotations.extend(Memory::of(cluster).map(|it| (annotation::MEMORY.into(), it.annotation())));
    annotations
}

/// Returns a hint to append if the API server rejects a pod because of its user IDs.
pub fn advice(cluster: &TaskStoreCluster, rejection: &str) -> &'static str {
    match cluster.spec.user_ids {
        UserIds::Fixed if rejection.contains("security context constraint") => {
            "; set spec.userIds to Assigned, because this namespace assigns user IDs"
        }
        _ => "",
    }
}

pub fn image<'a>(cluster: &'a TaskStoreCluster, default: &'a str) -> &'a str {
    cluster.spec.image.as_deref().unwrap_or(default)
}

/// Without `spec.image`, a member's pod returns with the image in status, so that evictions do not upgrade a store.
pub fn member_image<'a>(
    cluster: &'a TaskStoreCluster,
    observed: &'a Observed,
    member: MemberId,
    start: StartMode,
) -> &'a str {
    if let Some(pinned) = level::pinned_image(cluster, observed)
        && start == StartMode::Serve
    {
        return pinned;
    }
    let default = &observed.default_image;
    let known = recorded(cluster).members.iter().find(|it| it.id == member);
    image(
        cluster,
        known.and_then(|it| it.image.as_deref()).unwrap_or(default),
    )
}

/// Renders a representative member pod.
pub fn common(cluster: &TaskStoreCluster) -> PodSpec {
    spec(cluster, &Identity::PLACEHOLDER, "", StartMode::Serve)
}

fn spec(
    cluster: &TaskStoreCluster,
    identity: &Identity<'_>,
    image: &str,
    start: StartMode,
) -> PodSpec {
    let mut standalone = standalone(cluster, identity, image, start);
    if let Some(level) = cluster.spec.feature_level {
        // Only a new store reads it, and none starts below the lowest served level.
        let level = Level(level).max(Level::FIRST_SERVED);
        let variable = json!({"name": "TASKSTORE_FEATURE_LEVEL", "value": level.to_string()});
        let variables = standalone.containers[0].env.get_or_insert_default();
        variables.push(manifest(variable));
    }
    let mut spec = match (sidecar::App::of(cluster), start) {
        (None, _) => standalone,
        (Some(app), StartMode::Serve) => app.with_member(cluster, standalone),
        (Some(app), _) => app.member_only(cluster, standalone),
    };
    placement::add_spread_rules(cluster, identity.member, identity.placement, &mut spec);
    spec
}

/// Renders a member without app containers and placement rules.
fn standalone(
    cluster: &TaskStoreCluster,
    identity: &Identity<'_>,
    image: &str,
    start: StartMode,
) -> PodSpec {
    let mut spec = template(cluster);
    spec.hostname = Some(names::pod(cluster_name(cluster), identity.member));
    if let Some(container) = spec.containers.first_mut() {
        container.image = Some(image.to_owned());
        container.args = Some(arguments(cluster, identity, start));
    }
    mount(&mut spec, from_pvc(DATA_VOLUME, identity.volume), DATA_DIR);
    mount(&mut spec, tls_volume(cluster, identity.member), TLS_DIR);
    client_access::add(cluster, &mut spec);
    volume_size::add(&mut spec);
    if let Some(access) = access(cluster, identity, start) {
        access.mount(&mut spec);
    }
    spec
}

/// Returns the bucket access for a restore source, or else for the cluster's own backups and its search for a
/// predecessor.
fn access(
    cluster: &TaskStoreCluster,
    identity: &Identity<'_>,
    start: StartMode,
) -> Option<BackupAccess> {
    let restored = identity.restore.map(|request| &request.source.destination);
    let policy = cluster.spec.backup.as_ref();
    let own = policy.filter(|policy| match start {
        StartMode::Inspect => policy.searches_before_start(),
        _ => start == StartMode::Serve,
    });
    let destination = restored.or(own.map(|policy| &policy.destination))?;
    Some(BackupAccess::of(destination))
}

/// Returns the member's container, which is the only one in its pod or the first of the init containers.
pub fn member_container(spec: &PodSpec) -> Option<&Container> {
    let init = spec.init_containers.iter().flatten();
    init.chain(&spec.containers)
        .find(|container| container.name == MEMBER_CONTAINER)
}

fn arguments(cluster: &TaskStoreCluster, identity: &Identity<'_>, start: StartMode) -> Vec<String> {
    let host = names::member_host(cluster_name(cluster), namespace(cluster), identity.member);
    let mut arguments = vec![
        "member".to_owned(),
        format!("--data-dir={DATA_DIR}"),
        format!("--tls-dir={TLS_DIR}"),
        format!("--cluster-id={}", identity.cluster_id),
        format!("--incarnation={}", identity.member.incarnation()),
        format!("--member-id={}", identity.member),
        format!("--volume-uid={}", identity.volume_uid),
        format!("--name={host}"),
    ];
    if let Some(bytes) = quantity::units(&cluster.spec.storage.log_budget) {
        arguments.push(format!("--log-budget-bytes={bytes}"));
    }
    match start {
        StartMode::Serve => arguments.push(format!("--shutdown-delay-ms={SHUTDOWN_DELAY_MS}")),
        StartMode::Inspect => arguments.push("--inspect".to_owned()),
        StartMode::Rewrite { from } => arguments.push(format!("--rewrite-from={from}")),
        StartMode::RewriteAny => {
            arguments.push("--rewrite-any".to_owned());
            let entry = cluster.spec.recovery.stop_entry();
            arguments.extend(entry.map(|entry| format!("--stop-before={entry}")));
        }
        StartMode::Restore => {
            if let Some(RestoreRequest {
                source,
                upto,
                follow,
            }) = identity.restore
            {
                let (from, lineage) = (&source.destination, &source.lineage);
                let request = match follow {
                    Some(follow) => restore::follow_argument(follow, lineage),
                    None => restore::argument(from, lineage, source.backup.as_deref(), upto),
                };
                arguments.push(format!("--restore={request}"));
                // The access rules are sent once there is a leader. Until then the store denies everything.
                if default_access::has_rules(cluster) {
                    arguments.push("--restore-closed".to_owned());
                }
            }
        }
    }
    // A new incarnation of a store may start from a state that predates the permission.
    let is_new_incarnation = matches!(start, StartMode::Rewrite { .. } | StartMode::RewriteAny)
        || (start == StartMode::Restore && matches!(job(cluster), Some(Job::RestoreInPlace(_))));
    // It may also predate a split. The permission makes it check the bucket, and seal again, before it serves.
    let ownership = recorded(cluster).namespaces.as_ref();
    let was_split = ownership.is_some_and(|ownership| !ownership.splits.is_empty());
    let policy = cluster.spec.backup.as_ref().filter(|_| is_new_incarnation);
    if let Some(policy) = policy.filter(|policy| policy.allow_takeover || was_split) {
        let bucket = restore::takeover_argument(&policy.destination);
        arguments.push(format!("--allow-takeover={bucket}"));
    }
    arguments
}

/// Projects the member's certificate and the client port's into one directory. The latter may come from a user-provided
/// Secret.
fn tls_volume(cluster: &TaskStoreCluster, member: MemberId) -> Volume {
    let name = cluster_name(cluster);
    let own = [CA_CERTIFICATE, PEER_CERTIFICATE, PEER_KEY].map(|key| (key, key));
    let pair = [
        (CLIENT_CERTIFICATE, "client.crt"),
        (CLIENT_KEY, "client.key"),
    ];
    let named = cluster.spec.tls.secret_name.clone();
    let client = named.unwrap_or_else(|| names::client_secret(name));
    let own = entries(&names::member_secret(name, member), &own);
    projected(TLS_VOLUME, &[own, entries(&client, &pair)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use serde_json::{Value, json};

    fn pod(spec: Value) -> Pod {
        fixtures::pod(&fixtures::cluster(spec))
    }

    #[test]
    fn user_labels_and_annotations_are_merged() {
        let requested =
            json!({"labels": {"team": "blue", "tier": "db"}, "annotations": {"note": "pods"}});
        let template = json!({
            "metadata": {"labels": {"team": "mail"}, "annotations": {"app": "yes"}},
            "spec": {"containers": [{"name": "app", "image": "app:1"}]},
        });
        let successor = Identity {
            placement: Placement {
                replaces: Some(MemberId::new(1, 2)),
                has_zones: false,
            },
            ..Identity::PLACEHOLDER
        };
        for (template, team) in [(Value::Null, "blue"), (template, "mail")] {
            let cluster =
                fixtures::cluster(json!({"podMetadata": requested, "template": template}));
            let metadata = build(&cluster, &successor, "", StartMode::Serve, true).metadata;
            let (labels, annotations) = (metadata.labels.unwrap(), metadata.annotations.unwrap());
            assert_eq!((&*labels["team"], &*labels["tier"]), (team, "db"));
            assert_eq!(annotations["note"], "pods");
            assert_eq!(labels[label::REPLACES], "4294967298");
            assert_eq!(labels[label::VOTER], "true");
        }
    }

    #[test]
    fn the_member_gets_the_environment_and_the_app_does_not() {
        let env = json!([
            {"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}},
            {"name": "NO_PROXY", "value": ".svc"},
        ]);
        let app = json!({"spec": {"containers": [{"name": "app", "image": "app:1"}]}});
        for template in [Value::Null, app] {
            let cluster = fixtures::cluster(json!({"env": env, "template": template}));
            for start in [StartMode::Serve, StartMode::Restore] {
                let spec = spec(&cluster, &Identity::PLACEHOLDER, "", start);
                let variables = member_container(&spec).unwrap().env.as_ref().unwrap();
                assert_eq!(json!(variables[..2]), env);
                assert_eq!(json!(spec).to_string().matches("NO_PROXY").count(), 1);
            }
        }
    }

    #[test]
    fn an_autoscaler_may_evict_a_member_unless_the_user_forbids_it() {
        let says = |spec: Value| {
            let annotations = pod(spec).metadata.annotations.unwrap();
            annotations[annotation::SAFE_TO_EVICT].clone()
        };
        assert_eq!(says(json!({})), "true");
        let forbidden = json!({"annotations": {annotation::SAFE_TO_EVICT: "false"}});
        assert_eq!(says(json!({"podMetadata": forbidden})), "false");
    }

    /// The message is from an OpenShift API server.
    #[test]
    fn a_rejected_user_id_gets_a_hint() {
        let rejection = "pods \"demo-1-1\" is forbidden: unable to validate against any security context constraint: \
                       [provider restricted-v2: .spec.securityContext.fsGroup: Invalid value: [65532]]";
        let mut cluster = fixtures::cluster(json!({}));
        assert!(advice(&cluster, rejection).contains("spec.userIds to Assigned"));
        assert_eq!(advice(&cluster, "exceeded quota"), "");
        cluster.spec.user_ids = UserIds::Assigned;
        assert_eq!(advice(&cluster, rejection), "");
    }

    #[test]
    fn assigned_user_ids_leave_the_user_unset() {
        let ids = |spec: Value| {
            let spec = pod(spec).spec.unwrap();
            let member = member_container(&spec).unwrap().security_context.as_ref();
            let (pod, member) = (spec.security_context.as_ref().unwrap(), member.unwrap());
            assert_eq!(member.run_as_non_root, Some(true));
            let ids = [pod.run_as_user, pod.run_as_group, pod.fs_group];
            (ids, member.run_as_user)
        };
        let (fixed, none) = (Some(super::super::template::RUN_AS), ([None; 3], None));
        assert_eq!(ids(json!({})), ([fixed; 3], None));
        assert_eq!(ids(json!({"userIds": "Assigned"})), none);
        let app = json!({"spec": {"containers": [{"name": "app", "image": "app:1"}]}});
        let beside = json!({"template": app});
        assert_eq!(ids(beside), ([None, None, fixed], fixed));
        assert_eq!(ids(json!({"template": app, "userIds": "Assigned"})), none);
    }
}
