//! Converts Kubernetes objects to `world` types. Objects that cannot be parsed are skipped, never guessed at.

use std::collections::BTreeMap;

use crds::names::{MEMBER_CONTAINER, annotation, label};
use crds::{MemberId, TaskStoreCluster, TaskStoreRestore, quantity};
use jiff::Timestamp;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde_json::json;
use settings::entry_name::EntryName;

use super::app::{app, is_member_ready, is_sidecar_mode, status_of, waits_for};
use super::resize;
use crate::authorities::fingerprints;
use crate::resources::secret::{CA_CERTIFICATE, is_published_for};
use crate::resources::{self, annotation_of as annotation, label_of as label};
use crate::world::sizes::Memory;
use crate::world::{
    BackupAccess, Budget, Crash, Drift, Lifecycle, Object, Owner, Pod, PodPhase, PodProblem,
    Restore, RestoreRequest, StartMode, Volume, VolumeState, key, uid,
};

const ZONE_LABELS: [&str; 2] = [
    "topology.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/zone",
];

pub fn owner(meta: &ObjectMeta, cluster_uid: &str) -> Owner {
    let references = meta.owner_references.as_deref().unwrap_or_default();
    let mut references = references.iter();
    match references.find(|reference| reference.controller == Some(true)) {
        Some(reference) if reference.uid == cluster_uid => Owner::Ours,
        Some(_) => Owner::Other,
        None => Owner::Nobody,
    }
}

pub(super) fn lifecycle(meta: &ObjectMeta) -> Lifecycle {
    match meta.deletion_timestamp {
        Some(_) => Lifecycle::Deleting,
        None => Lifecycle::Present,
    }
}

/// Whether this PVC was adopted through `spec.recovery.fromClaims`. A copy has the annotation too, but a different UID.
pub fn is_taken(meta: &ObjectMeta) -> bool {
    let taken = annotation(meta, annotation::TAKEN);
    taken.is_some() && taken == meta.uid.as_deref()
}

fn member(meta: &ObjectMeta) -> Option<MemberId> {
    label(meta, label::MEMBER_ID).and_then(MemberId::parse)
}

pub fn object<K: Resource + Serialize>(
    actual: &K,
    wanted: &K,
    cluster: &TaskStoreCluster,
) -> Object {
    let meta = actual.meta();
    let spec = |value: &K| json!(value)["spec"].take();
    let drift = match resources::covers(&spec(actual), &spec(wanted)) {
        true => Drift::None,
        false => Drift::Changed,
    };
    Object {
        uid: meta.uid.clone().unwrap_or_default(),
        version: meta.resource_version.clone().unwrap_or_default(),
        owner: owner(meta, uid(cluster)),
        drift,
    }
}

/// Compares a Service or ServiceAccount with what we would render, including the labels and annotations from the spec.
pub fn singleton<K: Resource + Serialize>(
    found: &K,
    wanted: &K,
    cluster: &TaskStoreCluster,
) -> Object {
    let mut known = object(found, wanted, cluster);
    if !resources::spec_metadata::is_current(found.meta(), wanted.meta()) {
        known.drift = Drift::Changed;
    }
    known
}

/// Returns the SHA-256 of each CA in the ConfigMap for clients. Empty if the ConfigMap was made for another cluster
/// or has an owner.
pub fn published(found: &core::ConfigMap, cluster: &TaskStoreCluster) -> Vec<String> {
    let is_ours = is_published_for(&found.metadata, &key(cluster))
        && owner(&found.metadata, uid(cluster)) == Owner::Nobody;
    let data = found.data.as_ref().filter(|_| is_ours);
    let bundle = data.and_then(|data| data.get(CA_CERTIFICATE));
    bundle.map_or_else(Vec::new, |bundle| fingerprints(bundle))
}

pub fn volume(claim: &core::PersistentVolumeClaim, cluster_uid: &str) -> Option<Volume> {
    let meta = &claim.metadata;
    let is_set = |key| label(meta, key) == Some(label::TRUE);
    let state = match (is_set(label::RETIRED), is_set(label::FORMATTED)) {
        (true, _) => VolumeState::Retired,
        (false, true) => VolumeState::Formatted,
        (false, false) => VolumeState::Unformatted,
    };
    let bytes =
        |known: Option<&BTreeMap<String, Quantity>>| quantity::units(known?.get("storage")?);
    let spec = claim.spec.as_ref();
    let resources = spec.and_then(|spec| spec.resources.as_ref());
    let status = claim.status.as_ref();
    let requested_bytes = bytes(resources.and_then(|it| it.requests.as_ref())).unwrap_or(0);
    Some(Volume {
        name: meta.name.clone()?,
        uid: meta.uid.clone()?,
        version: meta.resource_version.clone()?,
        cluster_id: label(meta, label::CLUSTER_ID)?.to_owned(),
        member: member(meta)?,
        state,
        is_kept: annotation(meta, annotation::KEPT).is_some(),
        is_taken: is_taken(meta),
        may_change_zone: annotation(meta, annotation::REBALANCE_ZONES) == Some(label::TRUE),
        from_spec: resources::spec_metadata::read(meta),
        owner: owner(meta, cluster_uid),
        lifecycle: lifecycle(meta),
        settings: annotation(meta, annotation::STORAGE).map(str::to_owned),
        class: spec.and_then(|spec| spec.storage_class_name.clone()),
        requested_bytes,
        expansion: status
            .map(|it| super::expansion::read(it, requested_bytes))
            .unwrap_or_default(),
        capacity_bytes: bytes(status.and_then(|known| known.capacity.as_ref())),
        memory_limit: annotation(meta, annotation::MEMORY_LIMIT)
            .and_then(|it| quantity::units(&Quantity(it.into()))),
    })
}

pub fn pod(pod: &core::Pod, cluster_uid: &str) -> Option<Pod> {
    let meta = &pod.metadata;
    let spec = pod.spec.as_ref()?;
    let status = pod.status.clone().unwrap_or_default();
    let container = resources::pod::member_container(spec)?;
    let arguments = container.args.as_deref().unwrap_or_default();
    let annotation_value = |key: &str| annotation(meta, key).map(str::to_owned);
    let known = status_of(&status, MEMBER_CONTAINER);
    let is_sidecar_mode = is_sidecar_mode(spec);
    let state = known.and_then(|known| known.state.as_ref());
    let is_running = state.is_some_and(|state| state.running.is_some());
    let phase = match status.phase.as_deref() {
        Some("Pending") if is_sidecar_mode && is_running => PodPhase::Running,
        Some("Pending") | None => PodPhase::Pending,
        Some("Running") => PodPhase::Running,
        Some("Failed" | "Succeeded") => PodPhase::Ended,
        Some(_) => PodPhase::Unknown,
    };
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let ready = conditions.iter().find(|known| known.type_ == "Ready");
    let is_ready = match is_sidecar_mode {
        false => ready.is_some_and(|known| known.status == "True"),
        true => is_member_ready(known, ready),
    };
    let running = known.and_then(|known| known.container_id.clone());
    // The status may be older than the last change of the pod. Newer kubelets report which generation they have seen.
    let seen = status.observed_generation;
    let is_seen = seen.is_none_or(|seen| meta.generation.is_none_or(|now| seen >= now));
    // After a change of the image, the old container runs on until the kubelet sees the change.
    let is_replaced =
        running.is_some() && running == annotation_value(annotation::REPLACED_CONTAINER);
    let created = meta.creation_timestamp.as_ref();
    let mut zones = ZONE_LABELS.iter().filter_map(|key| label(meta, key));
    let image = container.image.clone().unwrap_or_default();
    let started_image = match is_replaced {
        true => annotation_value(annotation::REPLACED_IMAGE),
        false => Some(image.clone()),
    };
    let revision = annotation_value(annotation::RENDERER_REVISION);
    let (memory_request, memory_limit) = resize::memory(container.resources.as_ref());
    Some(Pod {
        name: meta.name.clone()?,
        uid: meta.uid.clone()?,
        version: meta.resource_version.clone()?,
        cluster_id: label(meta, label::CLUSTER_ID)?.to_owned(),
        member: member(meta)?,
        volume_uid: flag(arguments, "--volume-uid=")
            .unwrap_or_default()
            .to_owned(),
        created: created.map_or(Timestamp::UNIX_EPOCH, |time| time.0),
        phase,
        ready: is_ready && !is_replaced && is_seen,
        lifecycle: lifecycle(meta),
        grace_ends: meta.deletion_timestamp.as_ref().map(|time| time.0),
        owner: owner(meta, cluster_uid),
        start: start(arguments),
        stop_before: flag(arguments, "--stop-before=").and_then(|it| it.parse().ok()),
        is_voter: label(meta, label::VOTER) == Some(label::TRUE),
        ip: status.pod_ip.clone().filter(|ip| !ip.is_empty()),
        node: spec.node_name.clone(),
        zone: zones.next().map(str::to_owned),
        template_hash: annotation_value(annotation::TEMPLATE_HASH).unwrap_or_default(),
        renderer_revision: revision.and_then(|text| text.parse().ok()).unwrap_or(0),
        image,
        named_image: annotation_value(annotation::IMAGE),
        restarted_at: annotation_value(annotation::RESTARTED_AT).and_then(|time| time.parse().ok()),
        container: running,
        started_image: started_image.unwrap_or_default(),
        problem: problem_of(&status, MEMBER_CONTAINER),
        crashes: known.map(crashes).unwrap_or_default(),
        app: app(spec, &status, annotation_value),
        access: resources::client_access::read(container),
        backup_access: BackupAccess::of_pod(meta, spec),
        memory_limit,
        memory_request,
        volume_bytes: annotation(meta, annotation::VOLUME_SIZE).and_then(|it| it.parse().ok()),
        hashed_memory: annotation(meta, annotation::MEMORY).and_then(Memory::parse),
        resize: resize::read(container, known, conditions),
    })
}

/// Reads the termination messages of a member's container.
fn crashes(container: &core::ContainerStatus) -> Vec<Crash> {
    let states = container.last_state.iter().chain(&container.state);
    let exits = states.filter_map(|state| state.terminated.as_ref());
    let crash = |exit: &core::ContainerStateTerminated| {
        Some(Crash {
            container: exit.container_id.clone()?,
            entry: EntryName::from_termination_message(exit.message.as_ref()?)?,
        })
    };
    exits
        .filter(|exit| exit.exit_code != 0)
        .filter_map(crash)
        .collect()
}

/// Returns the rest of the argument that starts with `prefix`.
fn flag<'a>(arguments: &'a [String], prefix: &str) -> Option<&'a str> {
    let mut arguments = arguments.iter();
    arguments.find_map(|argument| argument.strip_prefix(prefix))
}

fn start(arguments: &[String]) -> StartMode {
    let has = |prefix| flag(arguments, prefix).is_some();
    match flag(arguments, "--rewrite-from=").and_then(MemberId::parse) {
        Some(from) => StartMode::Rewrite { from },
        None if has("--rewrite-any") => StartMode::RewriteAny,
        None if has("--inspect") => StartMode::Inspect,
        None if has("--restore=") => StartMode::Restore,
        None => StartMode::Serve,
    }
}

/// Reads the TaskStoreRestore in `spec.restoredBy`. A recreated one with the same name is treated as missing until it
/// has recorded this cluster's UID.
pub fn restore(found: Option<&TaskStoreRestore>, cluster: &TaskStoreCluster) -> Restore {
    let maker = cluster.labels().get(label::RESTORE_UID);
    let uid = cluster.metadata.uid.as_ref();
    let following = |follow| Restore::Resolved(Box::new(RestoreRequest::following(follow)));
    let is_maker = |found: &&TaskStoreRestore| {
        let status = found.status.as_ref();
        let taken = status.and_then(|status| status.cluster_uid.as_ref());
        maker.is_none() || maker == found.metadata.uid.as_ref() || (taken.is_some() && taken == uid)
    };
    let Some(found) = found.filter(is_maker) else {
        return Restore::of_standby(cluster).unwrap_or(Restore::Missing);
    };
    let status = found.status.clone().unwrap_or_default();
    let made = status.cluster_uid.as_ref();
    let is_ours = made.is_none() || made == uid;
    match status.source {
        _ if status.phase.is_final() || !is_ours => Restore::Ended,
        None => found
            .spec
            .source
            .follow
            .as_ref()
            .map_or(Restore::Pending, following),
        Some(source) => Restore::Resolved(Box::new(RestoreRequest {
            source,
            upto: found.spec.upto.clone(),
            follow: None,
        })),
    }
}

pub(super) fn problem_of(status: &core::PodStatus, container: &str) -> Option<PodProblem> {
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let unschedulable = conditions.iter().find(|known| {
        let reasons = [Some("Unschedulable"), Some("SchedulerError")];
        known.type_ == "PodScheduled"
            && known.status == "False"
            && reasons.contains(&known.reason.as_deref())
    });
    if let Some(condition) = unschedulable {
        let message = condition.message.clone().unwrap_or_default();
        return Some(PodProblem::Unschedulable(message));
    }
    let (reason, message) = waits_for(status_of(status, container)?)?;
    Some(PodProblem::Container(match message {
        Some(message) => format!("{reason}: {message}"),
        None => reason.to_owned(),
    }))
}

pub fn budget(
    budget: &PodDisruptionBudget,
    cluster: &TaskStoreCluster,
    is_any_fenced: bool,
) -> Budget {
    let meta = &budget.metadata;
    let status = budget.status.clone().unwrap_or_default();
    let spec = budget.spec.as_ref();
    let min_available = match spec.and_then(|spec| spec.min_available.as_ref()) {
        Some(IntOrString::Int(count)) => u32::try_from(*count).unwrap_or(0),
        // A percentage comes from a user. The comparison below reports it as drift.
        _ => 0,
    };
    let wanted = resources::disruption_budget::build(cluster, min_available, is_any_fenced);
    let mut known = object(budget, &wanted, cluster);
    // An extra condition in the selector would leave voters without protection, so the selectors must be equal.
    let selector =
        |budget: &PodDisruptionBudget| budget.spec.clone().and_then(|spec| spec.selector);
    if selector(budget) != selector(&wanted) {
        known.drift = Drift::Changed;
    }
    let count = |pods: Option<i32>| usize::try_from(pods.unwrap_or(0)).unwrap_or(0);
    Budget {
        object: known,
        min_available,
        generation: meta.generation.unwrap_or(0),
        observed_generation: status.observed_generation.unwrap_or(0),
        disruptions_allowed: status.disruptions_allowed.unwrap_or(0),
        expected: count(status.expected_pods),
        healthy: count(status.current_healthy),
        disrupted: status.disrupted_pods.map_or(0, |pods| pods.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::observe::ClusterObject;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;

    fn cluster() -> TaskStoreCluster {
        fixtures::cluster(json!({}))
    }

    #[test]
    fn a_cached_pod_keeps_the_memory_limit_of_its_member() {
        let app =
            json!({"name": "app", "image": "app:1", "resources": {"limits": {"memory": "2Gi"}}});
        for template in [json!(null), json!({"spec": {"containers": [app]}})] {
            let spec = json!({"resources": {"limits": {"memory": "1Gi"}}, "template": template});
            let mut object = fixtures::pod(&fixtures::cluster(spec));
            object.strip();
            assert_eq!(pod(&object, "uid").unwrap().memory_limit, Some(1 << 30));
        }
    }

    #[test]
    fn a_cached_pod_keeps_the_entries_that_its_member_died_on() {
        let exit = |id: &str, code: i32, message: &str| json!({"terminated": {"containerID": id, "exitCode": code, "message": message}});
        let named = "replaying entry c/1/7\n";
        let rows: [(_, _, &[&str]); 4] = [
            (exit("a", 137, named), exit("b", 101, named), &["a", "b"]),
            (exit("a", 137, named), json!({"running": {}}), &["a"]),
            (exit("a", 137, ""), exit("b", 1, "no space left"), &[]),
            (json!({}), exit("b", 0, named), &[]),
        ];
        for (last_state, state, expected) in rows {
            let mut object = fixtures::pod(&cluster());
            let container =
                json!({"name": MEMBER_CONTAINER, "lastState": last_state, "state": state});
            object.status =
                serde_json::from_value(json!({"containerStatuses": [container]})).unwrap();
            object.strip();
            let crashes = pod(&object, "uid").unwrap().crashes;
            assert!(crashes.iter().all(|it| it.entry.to_string() == "c/1/7"));
            assert_eq!(
                Vec::from_iter(crashes.iter().map(|it| &it.container)),
                expected
            );
        }
    }

    #[test]
    fn a_pdb_with_a_narrowed_selector_is_not_closed() {
        let mut object = resources::disruption_budget::build(&cluster(), 3, false);
        let closed = budget(&object, &cluster(), false);
        assert_eq!(closed.object.drift, Drift::None);
        assert!(closed.is_closed(3));
        let selector = object.spec.as_mut().unwrap().selector.as_mut().unwrap();
        selector.match_expressions = Some(vec![LabelSelectorRequirement {
            key: "x".into(),
            operator: "Exists".into(),
            values: None,
        }]);
        let narrowed = budget(&object, &cluster(), false);
        assert_eq!(narrowed.object.drift, Drift::Changed);
        assert!(!narrowed.is_closed(3));
    }

    #[test]
    fn unready_pods_are_evictable_only_without_apps_and_fences() {
        let policy = |cluster: &TaskStoreCluster| {
            let spec = resources::disruption_budget::build(cluster, 2, false).spec;
            spec.unwrap().unhealthy_pod_eviction_policy.unwrap()
        };
        let alone = cluster();
        let beside = fixtures::cluster(json!({"template": {"spec": {"containers": []}}}));
        assert_eq!(policy(&alone), "AlwaysAllow");
        assert_eq!(policy(&beside), "IfHealthyBudget");
        let mut fenced = cluster();
        fenced.spec.fenced = vec![MemberId::new(1, 2)];
        assert_eq!(policy(&fenced), "IfHealthyBudget");
        let object = resources::disruption_budget::build(&alone, 3, false);
        assert_eq!(budget(&object, &beside, false).object.drift, Drift::Changed);
        // The spec no longer fences the member, but the member does not know that yet.
        assert_eq!(budget(&object, &alone, true).object.drift, Drift::Changed);
        assert!(!budget(&object, &beside, false).is_closed(3));
    }

    #[test]
    fn a_pdb_with_a_percentage_has_drifted() {
        let mut object = resources::disruption_budget::build(&cluster(), 3, false);
        object.spec.as_mut().unwrap().min_available = Some(IntOrString::String("100%".into()));
        let in_percent = budget(&object, &cluster(), false);
        assert_eq!(in_percent.object.drift, Drift::Changed);
    }
}
