//! Changes every field of the spec, and changes it back. The cluster must end like one that was created with that
//! spec.
//!
//! The fields come from the schema, each with at least three values (`world::fields`). Further tests make changes
//! faster than the operator can follow, in a random order given by `SEED`, and set specs that break a rule, which
//! must change nothing until they are corrected.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::world::fields::{self, Field, VALUES_MIN};
use crate::world::{World, runs};
use crds::cluster::{TaskStoreClusterSpec, VolumePolicy};
use crds::validate::cases::{Verdict, cases};
use crds::validate::{RULES, blocking_violations};
use crds::{ConditionType, Reason, TaskStoreCluster};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::world::{App, Budget, Lifecycle, Observed, Pod, PodProblem, Volume, VolumeState};
use serde_json::{Value, json};

/// Returns the specs to start from: an empty one, one with all settings that other fields need to have an effect, and
/// one with app pods.
fn bases() -> [Value; 3] {
    let app = json!({"name": "app", "image": "app:1", "command": ["serve"]});
    [
        json!({}),
        json!({
            "image": "taskstore:7",
            "backup": {"destination": {"url": "s3://bucket"}, "schedule": "0 4 * * *"},
            "template": {"spec": {"containers": [app]}},
        }),
        json!({"members": 3, "replicas": 5, "template": {"spec": {"containers": [app]}}}),
    ]
}

fn read(spec: &Value) -> TaskStoreCluster {
    fields::cluster(spec).unwrap_or_else(|| panic!("no spec: {spec}"))
}

fn created(spec: &Value) -> World {
    let mut world = World::new();
    // Every Secret that a spec may name exists.
    world.secrets = ["one", "two", "three"].map(String::from).to_vec();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec = read(spec).spec);
    settle(&mut world);
    world
}

fn settle(world: &mut World) {
    world.run();
    // Time must pass for some changes, and for each step of a CA replacement.
    loop {
        world.run_after(700);
        let status = world
            .cluster
            .as_ref()
            .and_then(|known| known.status.as_ref());
        let tls = status.and_then(|status| status.tls.as_ref());
        if tls.is_none_or(|tls| tls.rotation.is_none()) {
            return;
        }
    }
}

/// Changes the spec like the API server, which rejects changes that break a transition rule. Returns the field that was
/// rejected.
fn change(world: &mut World, spec: &Value) -> Option<String> {
    let old = world.cluster.clone().expect("there is a cluster");
    let mut new = old.clone();
    new.spec = read(spec).spec;
    if let Some(first) = crds::validate(&new, Some(&old)).first() {
        return Some(first.field.clone().into_owned());
    }
    world.edit(|cluster| cluster.spec = new.spec);
    None
}

/// Describes everything that a user can distinguish two clusters by. Left out is what always differs: names and
/// numbers of members, UIDs, versions, times, addresses, and the nodes of pods. Fields are ignored by name in the
/// pattern below, so that every new field needs a decision.
fn fingerprint_of(world: &World) -> Vec<String> {
    let (cluster, observed) = world.look().expect("there is a cluster");
    let Observed {
        // The id differs between any two clusters.
        cluster_id: _,
        volumes,
        pods,
        app_pods,
        // These are the past.
        templates: _,
        client_service,
        unready_published_by,
        peer_service,
        account,
        budget,
        credentials,
        issuer,
        responses:
            operator::world::Responses {
                rejected_expansion,
                applied_rules,
                // These record past requests.
                applied_quotas: _,
                snapshot: _,
                rejected_resize: _,
                rejected_create: _,
                // Existing backups stay, whatever the spec says now.
                rejected_restore_test: _,
            },
        // These fields repeat what the pods show.
        members: _,
        draining_nodes: _,
        old_nodes: _,
        has_zones: _,
        free_node: _,
        free_zones: _,
        on_excluded_nodes,
        restore,
        in_place,
        restore_test,
        default_image,
        lifetimes,
        cluster_domain: _,
        // Existing backups stay, whatever the spec says now.
        backups: _,
        // The CA differs between any two clusters.
        published: _,
        spec_violations: _,
        verdict: _,
    } = &observed;
    // A store that has never had access rules was not told to remove them. One that is created hibernated gets its
    // rules when it wakes.
    let applied_rules = applied_rules
        .as_ref()
        .filter(|it| !pods.is_empty() && (it.rules.is_some() || it.rejected.is_some()));
    let mut lines = vec![
        format!(
            "refused {rejected_expansion:?} restore {restore:?} {in_place:?} {lifetimes:?} drill {}",
            restore_test.is_some()
        ),
        format!("image {default_image}, rules {issuer:?} {applied_rules:?}"),
        format!("on excluded nodes: {}", on_excluded_nodes.len()),
        format!("{} ship the log", world.bucket.shippers.len()),
        format!("{:?}", credentials.client_secret),
        format!("{:?}", credentials.clients_ca),
        format!(
            "{:?}",
            credentials.authority.as_ref().map(|known| &known.owner)
        ),
    ];
    let app_pods = app_pods
        .deployment()
        .map(|it| (it.owner, it.pods, &it.template_hash));
    lines.push(format!("{app_pods:?} {unready_published_by:?}"));
    for object in [client_service, peer_service, account] {
        let object = object.as_ref().map(|object| (&object.owner, object.drift));
        lines.push(format!("{object:?}"));
    }
    // In a hibernated cluster there is nobody to evict, and the PDB stays unchanged.
    let budget = budget.as_ref().filter(|_| !pods.is_empty());
    lines.extend(budget.map(budget_line));
    // Volumes of removed members depend on the past, not on the spec.
    let in_use = |volume: &&Volume| volume.state != VolumeState::Retired;
    lines.extend(volumes.values().filter(in_use).map(volume_line));
    let misplaced = pods.values().filter(|pod| world.is_misplaced(pod.member));
    lines.push(format!("{} misplaced", misplaced.count()));
    lines.extend(pods.values().map(pod_line));
    let config = world.raft.config.as_ref().map(|config| {
        let count = |members: &BTreeSet<_>| members.len();
        (
            count(&config.voters),
            count(&config.learners),
            count(&config.joint),
        )
    });
    lines.push(format!(
        "raft {config:?}, led: {}",
        world.raft.leader.is_some()
    ));
    let status = cluster.status.clone().unwrap_or_default();
    lines.push(format!(
        "{:?} {:?} {:?} {:?} {}/{}",
        status.operation,
        status.recovery,
        status.template,
        status.summary,
        status.ready_replicas,
        status.replicas
    ));
    lines.push(format!(
        "generation observed: {}",
        status.observed_generation == cluster.metadata.generation
    ));
    // If backups are made only by hand, the last restore test also depends on the past.
    let policy = cluster.spec.backup.as_ref();
    let is_by_hand = policy.is_some_and(|policy| policy.suspend);
    let conditions = status.conditions.iter();
    let is_past = |kind: &str| {
        (is_by_hand && kind == "BackupVerified")
            || (pods.is_empty() && kind.ends_with("AccessReady"))
    };
    for condition in conditions.filter(|one| !is_past(&one.type_)) {
        let (kind, reason) = (&condition.type_, &condition.reason);
        lines.push(format!("{kind} {} {reason}", condition.status));
    }
    lines.sort();
    lines
}

fn budget_line(budget: &Budget) -> String {
    let Budget {
        object,
        min_available,
        generation,
        observed_generation,
        disruptions_allowed,
        expected,
        healthy,
        disrupted,
    } = budget;
    let is_seen = generation == observed_generation;
    format!(
        "budget {:?} {:?} {min_available} {is_seen} {disruptions_allowed} {expected} {healthy} {disrupted}",
        object.owner, object.drift
    )
}

fn volume_line(volume: &Volume) -> String {
    let Volume {
        name: _,
        uid: _,
        version: _,
        cluster_id: _,
        member: _,
        state,
        is_kept,
        is_taken: _,
        // Every new volume has it.
        may_change_zone: _,
        from_spec,
        owner,
        lifecycle,
        requested_bytes,
        capacity_bytes,
        expansion: _,
        memory_limit,
        // Repeats the spec, up to the moment when the store begins.
        settings: _,
        // Volumes keep their class if the spec names none. Otherwise a wrong one counts as misplaced.
        class: _,
    } = volume;
    format!(
        "volume {state:?} {is_kept} {from_spec:?} {owner:?} {lifecycle:?} {requested_bytes} {capacity_bytes:?} \
         {memory_limit:?}"
    )
}

fn pod_line(pod: &Pod) -> String {
    let Pod {
        name: _,
        uid: _,
        volume_uid: _,
        stop_before: _,
        crashes: _,
        version: _,
        cluster_id: _,
        member: _,
        created: _,
        phase,
        ready,
        lifecycle,
        owner,
        start,
        is_voter,
        ip: _,
        node: _,
        zone: _,
        template_hash,
        renderer_revision,
        image,
        named_image,
        // When a pod was last restarted is the past.
        restarted_at: _,
        container: _,
        started_image: _,
        problem,
        app,
        // A member that was created while the store was open keeps running once it has rules.
        access: _,
        backup_access,
        memory_limit,
        memory_request,
        hashed_memory,
        resize,
        volume_bytes,
        grace_ends: _,
    } = pod;
    let app = app.as_ref().map(|app| {
        let App {
            images,
            containers,
            // Containers keep their token when the access rules are taken away.
            audience: _,
            account,
            problem,
        } = app;
        format!("{images:?} {:?} {account:?} {problem:?}", containers.keys())
    });
    format!(
        "pod {phase:?} {ready} {lifecycle:?} {owner:?} {start:?} {is_voter} {template_hash} {renderer_revision} {image} \
         {named_image:?} {problem:?} {app:?} {backup_access:?} {memory_limit:?} {memory_request:?} {hashed_memory:?} \
         {resize:?} {volume_bytes:?}"
    )
}

fn assert_like_new(world: &World, spec: &Value) {
    // A cluster that is paused before it starts has no objects to compare.
    if spec["paused"] != true {
        assert_eq!(
            fingerprint_of(world),
            fingerprint_of(&created(spec)),
            "{spec}"
        );
    }
}

/// Sets each value of a field in turn, and restores the old one. Returns how many changes were tried.
fn try_out(field: &Field, base: &Value) -> usize {
    let mut world = created(base);
    let mut specs = field.specs(base);
    assert!(
        specs.len() >= VALUES_MIN,
        "spec.{} has too few values to try it with: give it some in `world::fields`",
        field.path
    );
    specs.push(base.clone());
    let mut now = base;
    for spec in &specs {
        match change(&mut world, spec) {
            None => now = spec,
            Some(path) => {
                assert!(!field.may_change(), "it cannot become {spec}");
                assert_eq!(path, format!("spec.{}", field.path));
            }
        }
        settle(&mut world);
        assert_like_new(&world, now);
    }
    specs.len()
}

#[test]
#[ignore = "slow"]
fn every_changed_field_ends_as_if_the_cluster_was_created_so() {
    let fields = fields::all();
    let [small, whole, _] = bases();
    let changes = AtomicUsize::new(0);
    let failed = runs::failed(&fields, |field| {
        let first = field.path.split('.').next().expect("a name");
        let base = if whole.get(first).is_some() {
            &whole
        } else {
            &small
        };
        changes.fetch_add(try_out(field, base), Ordering::Relaxed);
    });
    runs::report(&format!(
        "spec changes: fields={} changes={} failed={}",
        fields.len(),
        changes.into_inner(),
        failed.len()
    ));
    let failed: Vec<&String> = failed.iter().map(|field| &field.path).collect();
    assert!(failed.is_empty(), "{failed:?}");
}

/// Makes changes while earlier ones are still in progress. Some of them are invalid.
fn change_randomly(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let fields = fields::all();
    let bad = bad_specs();
    let mut spec = bases()[random.usize(..3)].clone();
    let mut world = created(&spec);
    for _ in 0..12 {
        let specs = fields[random.usize(..fields.len())].specs(&spec);
        if let Some(next) = random.choice(&specs)
            && change(&mut world, next).is_none()
        {
            spec = next.clone();
        }
        if random.usize(..4) == 0 {
            let known = world.cluster.clone().expect("there is a cluster").spec;
            let (_, broken) = &bad[random.usize(..bad.len())];
            world.edit(|cluster| cluster.spec = broken.clone());
            world.turn();
            let seen = world.look().expect("there is a cluster");
            assert_eq!(
                world.reconcile_once(&seen, usize::MAX),
                Vec::<String>::new()
            );
            world.edit(|cluster| cluster.spec = known);
        }
        for _ in 0..random.usize(..8) {
            world.step();
        }
    }
    // These fields are cleared before the comparison: nothing changes in a paused cluster, a hibernated one shows
    // its state from before, and fenced ids depend on which members came and went.
    let keys = spec.as_object_mut().expect("a spec");
    keys.retain(|key, _| !["paused", "hibernated", "fenced"].contains(&key.as_str()));
    assert_eq!(change(&mut world, &spec), None);
    settle(&mut world);
    assert_like_new(&world, &spec);
}

#[test]
fn overlapping_changes_converge_to_the_last_spec() {
    let seed = std::env::var("SEED").ok();
    let seeds: Vec<u64> = match seed.and_then(|seed| seed.parse().ok()) {
        Some(seed) => vec![seed],
        None => (0..trials::count(4, 16)).collect(),
    };
    let failed = runs::failed(&seeds, |seed| change_randomly(*seed));
    assert!(
        failed.is_empty(),
        "SEED={} cargo test -p taskstore-operator --test model spec_changes, and so for {failed:?}",
        failed[0]
    );
}

/// Returns specs that break a rule, with the field that is wrong. Objects can be older than a rule, and some rules
/// only the operator can check.
fn bad_specs() -> Vec<(String, TaskStoreClusterSpec)> {
    let rejected = cases().into_iter().filter(|case| case.old.is_none());
    let rejected = rejected.filter_map(|case| match case.verdict {
        Verdict::Rejected { field, .. } | Verdict::RejectedByOperator { field, .. } => {
            Some((field, case.new["spec"].clone()))
        }
        _ => None,
    });
    let template = json!({"hostNetwork": true, "containers": [{"name": "app"}]});
    let more = [
        (
            "spec.tls.secretName",
            json!({"tls": {"secretName": "demo-ca"}}),
        ),
        (
            "spec.template.spec.hostNetwork",
            json!({"template": {"spec": template}}),
        ),
    ];
    let specs = rejected
        .chain(more)
        .map(|(field, spec)| (field.to_owned(), read(&spec)));
    // Some of the specs are invalid only under another cluster name, and some stop only the backups.
    let is_bad =
        |(_, cluster): &(String, TaskStoreCluster)| !blocking_violations(cluster).is_empty();
    let bad = specs.filter(is_bad);
    bad.map(|(field, cluster)| (field, cluster.spec)).collect()
}

#[test]
#[ignore = "slow"]
fn an_invalid_spec_changes_nothing_until_it_is_fixed() {
    let bad = bad_specs();
    let of_specs = RULES
        .iter()
        .filter(|rule| rule.field.starts_with("spec.") && !rule.field.starts_with("spec.backup."));
    for rule in of_specs.filter(|rule| !rule.cel.contains("oldSelf")) {
        let is_tried = bad.iter().any(|(field, _)| field == rule.field);
        assert!(is_tried, "{} is never wrong", rule.field);
    }
    let [small, ..] = bases();
    for (field, spec) in bad {
        for mut world in [created(&small), World::new()] {
            if world.cluster.is_none() {
                world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
            }
            let before = (world.objects.clone(), world.raft.clone());
            world.edit(|cluster| cluster.spec = spec.clone());
            settle(&mut world);
            assert_eq!(
                (&world.objects, &world.raft),
                (&before.0, &before.1),
                "{field}"
            );
            let reported = world.condition(ConditionType::Progressing);
            assert_eq!(reported.reason, Reason::InvalidSpec.as_str(), "{field}");
            assert!(
                reported.message.contains(&field),
                "{field}: {}",
                reported.message
            );
            world.edit(|cluster| cluster.spec = read(&small).spec);
            settle(&mut world);
            assert_like_new(&world, &small);
        }
    }
}

/// Kubernetes keeps a deleted PVC only as long as a pod uses it, so deleting the pod would also delete the volume.
#[test]
fn a_pod_with_a_terminating_pvc_is_never_deleted() {
    for change in ["hibernated", "resources", "resources of none that runs"] {
        let mut world = World::settled_with(3);
        for volume in world.objects.volumes.values_mut() {
            volume.lifecycle = Lifecycle::Deleting;
        }
        if change.contains("none") {
            for pod in world.objects.pods.values_mut() {
                pod.problem = Some(PodProblem::Container("CrashLoopBackOff".into()));
            }
        }
        world.edit(|cluster| match change {
            "hibernated" => cluster.spec.hibernated = true,
            _ => {
                let memory = Quantity("512Mi".into());
                let requests = [("memory".to_owned(), memory)];
                cluster.spec.resources.requests = requests.into();
            }
        });
        world.run();
        assert_eq!(world.objects.pods.len(), 3, "{change}");
        let reported = |kind| world.condition(kind);
        let degraded = reported(ConditionType::Degraded).message;
        assert!(
            degraded.contains("the PVCs of demo-1-"),
            "{change}: {degraded}"
        );
        let ready = reported(ConditionType::Ready).reason;
        assert_ne!(ready, Reason::Hibernated.as_str(), "{change}");
    }
}
