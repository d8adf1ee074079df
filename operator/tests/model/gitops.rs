//! Tests which health GitOps tools report for our objects. Flux, Helm and others use kstatus. `health` implements the
//! rules of kstatus for custom resources.

use crds::backup::BackupPhase;
use crds::conditions::State;
use crds::{MemberId, TaskStoreBackupStatus, TaskStoreClusterStatus};
use operator::actions::VolumeAction;
use operator::world::PodPhase;
use serde::Serialize;
use serde_json::{Value, json};

use crate::world::World;
use crate::world::faults::Effects;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    InProgress,
    Failed,
    Current,
}

fn health(generation: Option<i64>, status: &impl Serialize) -> Health {
    let status = serde_json::to_value(status).expect("a status is JSON");
    let seen = &status["observedGeneration"];
    if !seen.is_null() && *seen != json!(generation) {
        return Health::InProgress;
    }
    let conditions = status["conditions"].as_array().cloned().unwrap_or_default();
    let is_true = |one: &Value| one["status"] == State::True.as_str();
    for condition in conditions.iter().filter(|one| is_true(one)) {
        match condition["type"].as_str() {
            Some("Reconciling") => return Health::InProgress,
            Some("Stalled") => return Health::Failed,
            _ => {}
        }
    }
    let ready = conditions.iter().find(|one| one["type"] == "Ready");
    match ready.is_none_or(is_true) {
        true => Health::Current,
        false => Health::InProgress,
    }
}

fn of_cluster(world: &World) -> Health {
    let cluster = world.cluster.as_ref().expect("there is a cluster");
    // The API server fills in this default when nobody has written a status.
    let nobodys = TaskStoreClusterStatus {
        observed_generation: Some(-1),
        ..TaskStoreClusterStatus::default()
    };
    let status = cluster.status.as_ref().unwrap_or(&nobodys);
    health(cluster.metadata.generation, status)
}

#[test]
fn a_cluster_is_healthy_once_it_matches_its_spec() {
    let mut world = World::settled_with(3);
    assert_eq!(of_cluster(&world), Health::Current);

    world.edit(|cluster| cluster.spec.replicas = 5);
    assert_eq!(of_cluster(&world), Health::InProgress, "nobody has seen it");
    world.step();
    assert_eq!(of_cluster(&world), Health::InProgress, "it scales out");
    world.run();
    assert_eq!(of_cluster(&world), Health::Current);

    for rest in [true, false] {
        world.edit(|cluster| cluster.spec.hibernated = rest);
        world.run();
        assert_eq!(of_cluster(&world), Health::Current, "hibernated: {rest}");
    }
    world.edit(|cluster| cluster.spec.replicas = 4);
    world.run();
    assert_eq!(of_cluster(&world), Health::Failed, "a person has to act");
}

#[test]
fn a_mistyped_image_fails_after_a_minute_and_its_revert_heals() {
    let mut world = World::settled_with(3);
    for _ in 0..2 {
        world.tick(3_600);
        world.edit(|cluster| cluster.spec.image = Some("bad:1".into()));
        world.run();
        assert_eq!(
            of_cluster(&world),
            Health::InProgress,
            "a pull may fail once"
        );
        world.run_after(60);
        assert_eq!(of_cluster(&world), Health::Failed);
        world.edit(|cluster| cluster.spec.image = None);
        world.reconcile();
        assert_eq!(
            of_cluster(&world),
            Health::InProgress,
            "the fix must not fail too"
        );
        world.run();
        assert_eq!(of_cluster(&world), Health::Current);
    }
}

#[test]
fn a_wait_that_lasts_fails() {
    let mut overdue = World::settled_with(3);
    overdue.raft.slow.insert(MemberId::new(1, 5));
    overdue.edit(|cluster| cluster.spec.replicas = 5);
    let mut without_secret = World::new();
    without_secret.create(3, Default::default(), Default::default());
    without_secret.edit(|cluster| cluster.spec.tls.secret_name = Some("late".into()));
    let mut without_bucket = World::new();
    without_bucket.create_recovering(&["lost"]);
    without_bucket.bucket.is_down = true;
    for mut world in [overdue, without_secret, without_bucket] {
        world.run();
        assert_eq!(
            of_cluster(&world),
            Health::InProgress,
            "{:?}",
            world.waits()
        );
        world.run_after(600);
        assert_eq!(of_cluster(&world), Health::Failed, "{:?}", world.waits());
    }
}

#[test]
fn a_failed_reconcile_does_not_hide_that_it_is_stalled() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    let seen = world.look().expect("there is a cluster");
    let (kind, name) = ("Service".into(), "demo".into());
    let failure = operator::error::Error::NameTaken { kind, name };
    let status = operator::status::next(
        &seen.0,
        &seen.1,
        &world.plan_for(&seen),
        Some(&failure),
        world.now,
    );
    assert_eq!(health(seen.0.metadata.generation, &status), Health::Failed);
}

#[test]
fn a_request_that_stays_forbidden_fails() {
    let mut world = World::settled_with(3);
    let quota = &mut Effects::forbidding(&VolumeAction::Create(MemberId::new(1, 4)).into());
    world.edit(|cluster| cluster.spec.replicas = 5);
    for expected in [Health::InProgress, Health::Failed] {
        for _ in 0..10 {
            world.turn();
            world.reconcile_with_faults(world.look().expect("there is a cluster"), quota);
        }
        assert_eq!(of_cluster(&world), expected);
        world.tick(300);
    }
}

#[test]
fn a_restart_of_the_only_member_does_not_fail() {
    let mut world = World::settled_with(1);
    world.kill_node("n1");
    world.run();
    assert_eq!(of_cluster(&world), Health::InProgress);
    world.run_after(300);
    assert_eq!(of_cluster(&world), Health::Failed);
}

/// A user may pause a cluster to repair it by hand, or before it first starts.
#[test]
fn a_paused_cluster_is_healthy_whatever_state_it_is_in() {
    let mut broken = World::settled_with(3);
    for number in 1..=3 {
        broken.pod_mut(MemberId::new(1, number)).phase = PodPhase::Ended;
    }
    let mut unborn = World::new();
    unborn.create(3, Default::default(), Default::default());
    for mut world in [World::settled_with(3), broken, unborn] {
        world.edit(|cluster| cluster.spec.paused = true);
        assert_eq!(of_cluster(&world), Health::InProgress);
        world.run();
        assert_eq!(of_cluster(&world), Health::Current);
    }
}

/// The upgrade that fixes the bug must not be held back.
#[test]
fn a_diverged_store_is_healthy() {
    assert_eq!(of_cluster(&crate::divergence::diverged()), Health::Current);
}

#[test]
fn a_backup_is_healthy_once_it_can_be_restored() {
    let mut world = World::settled_with(3);
    world.back_up(|policy| policy.log_shipping = false);
    world.create_backup("one");
    let of = |world: &World| {
        let status: &TaskStoreBackupStatus = &world.objects.backups.objects["one"].status;
        (status.phase, health(Some(1), status))
    };
    world.until_under_way();
    world.reconcile();
    assert_eq!(of(&world), (BackupPhase::Running, Health::InProgress));
    world.run();
    assert_eq!(of(&world), (BackupPhase::Completed, Health::Current));

    let mut world = World::settled_with(3);
    world.bucket.lacks = Some("write".into());
    world.back_up(|policy| policy.log_shipping = false);
    world.create_backup("one");
    world.run();
    world.run_after(1);
    assert_eq!(of(&world), (BackupPhase::Failed, Health::Failed));
}

fn lua(value: &Value) -> String {
    let table = |items: Vec<String>| format!("{{{}}}", items.join(","));
    match value {
        Value::Null => "nil".into(),
        Value::Array(items) => table(items.iter().map(lua).collect()),
        Value::Object(fields) => table(
            fields
                .iter()
                .map(|(key, it)| format!("{key}={}", lua(it)))
                .collect(),
        ),
        scalar => scalar.to_string(),
    }
}

#[test]
#[ignore = "cargo verify charts runs this with Lua"]
fn the_argo_cd_check_agrees_with_kstatus() {
    let patch: Value =
        serde_norway::from_str(include_str!("../../../charts/argocd-health.yaml")).unwrap();
    let condition = |kind: &str, status: &str| json!({"type": kind, "status": status});
    let mut statuses = Vec::new();
    for seen in [None, Some(-1), Some(2)] {
        for ready in [None, Some("True"), Some("False"), Some("Unknown")] {
            for other in [
                "Reconciling",
                "Stalled",
                "Degraded",
                "Diverged",
                "FeatureLevelHeld",
            ] {
                let mut conditions = vec![condition(other, "True")];
                conditions.extend(ready.map(|status| condition("Ready", status)));
                statuses.push(json!({"observedGeneration": seen, "conditions": conditions}));
            }
        }
        statuses.push(json!({"observedGeneration": seen}));
    }
    for kind in ["Cluster", "Namespace", "Backup", "Restore"] {
        let check =
            &patch["data"][format!("resource.customizations.health.taskstore.dev_TaskStore{kind}")];
        for status in &statuses {
            let object = lua(&json!({"metadata": {"generation": 2}, "status": status}));
            let script = format!(
                "obj = {object}; io.write((function() {} end)().status)",
                check.as_str().unwrap()
            );
            let output = std::process::Command::new("lua5.1")
                .args(["-e", &script])
                .output()
                .unwrap();
            let expected = match health(Some(2), status) {
                Health::InProgress => "Progressing",
                Health::Failed => "Degraded",
                Health::Current => "Healthy",
            };
            assert_eq!(output.stdout, expected.as_bytes(), "{status}: {output:?}");
        }
    }
}
