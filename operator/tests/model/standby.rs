//! Tests a standby and its primary, and the warning about a restore that drops backups. `crash_plans`
//! also runs the takeover with a fault at every effect.

use crds::conditions::get;
use crds::names::label;
use crds::restore::RestorePhase;
use crds::standby::Promote;
use crds::{ConditionType, MemberId, TaskStoreClusterStatus, TaskStoreRestore};
use operator::restores::{Found, next};
use operator::status::transitions;
use operator::world::standby::Blocker;
use operator::world::{Lifecycle, RestoreProgress};
use serde_json::json;

use crate::world::text;
use crate::world::{World, m};

pub fn condition(world: &World, kind: ConditionType) -> String {
    let status = world.status();
    let known = get(&status.conditions, kind);
    known.map_or("absent".into(), |it| format!("{} {}", it.status, it.reason))
}

fn following() -> World {
    let mut world = World::new();
    world.create_standby(Promote::Never);
    world.run();
    world
}

pub fn primary() -> World {
    let mut world = World::settled_with(3);
    world.allow_takeover();
    world.run();
    world
}

pub fn takeover_ready(world: &World) -> String {
    condition(world, ConditionType::TakeoverReady)
}

pub fn only_member(world: &World) -> MemberId {
    let pods = Vec::from_iter(world.objects.pods.values());
    assert_eq!(pods.len(), 1, "{pods:?}");
    pods[0].member
}

pub fn assert_promoted(world: &World) {
    assert_eq!(
        condition(world, ConditionType::Ready),
        "True Serving",
        "{:?}",
        world.waits()
    );
    let status = world.status();
    assert_eq!(
        (status.replicas, status.standby, status.operation),
        (3, None, None)
    );
}

/// Returns the phase and conditions that the TaskStoreRestore of this standby shows.
pub fn restore_status(world: &World) -> (RestorePhase, Vec<String>) {
    let mut cluster = world.cluster.clone().unwrap();
    cluster.metadata.labels = Some([(label::RESTORE_UID.into(), "r-uid".into())].into());
    let restore: TaskStoreRestore = serde_json::from_value(json!({
        "metadata": {"name": "r", "uid": "r-uid"},
        "spec": {
            "source": {"follow": {"destination": {"url": "s3://bucket/team"}, "clusterId": "lost"}},
            "cluster": {"name": "demo", "spec": {}},
        },
        "status": {"clusterUid": world.uid()},
    }))
    .unwrap();
    let found = Found {
        cluster: Some(cluster),
        backup: None,
    };
    let status = next(&restore, &found, world.now).status;
    let status = status.with_conditions(None, world.now);
    let conditions = status.conditions.iter();
    let conditions = conditions.map(|it| format!("{} {} {}", it.type_, it.status, it.reason));
    (status.phase, conditions.collect())
}

#[test]
fn a_standby_follows_indefinitely_and_is_no_outage() {
    let mut world = following();
    world.tick(86_400);
    assert_eq!(world.run(), [""; 0]);
    assert_eq!(
        condition(&world, ConditionType::Progressing),
        "False Following"
    );
    assert_eq!(condition(&world, ConditionType::Ready), "False Standby");
    assert_eq!(condition(&world, ConditionType::Quorate), "False Standby");
    assert_eq!(world.status().standby.unwrap().applied.unwrap().index, 90);
    let conditions = vec!["TakeoverReady True Following".to_owned()];
    assert_eq!(
        restore_status(&world),
        (RestorePhase::Following, conditions)
    );

    world.promote(Promote::Switchover);
    world.run();
    assert_promoted(&world);
    assert_eq!(restore_status(&world).0, RestorePhase::Completed);
}

#[test]
fn a_switchover_from_a_lost_primary_waits_until_the_user_fails_over() {
    let mut world = following();
    world.takeover.is_primary_lost = true;
    world.promote(Promote::Switchover);
    world.run();
    assert_eq!(takeover_ready(&world), "False PrimarySilent");
    assert!(world.waits()[0].contains("promote to Failover"));
    assert_eq!(restore_status(&world).0, RestorePhase::Promoting);
    world.promote(Promote::Failover);
    world.run();
    assert_promoted(&world);
}

#[test]
fn a_promotion_survives_the_loss_of_its_restore_pod_and_operator() {
    let mut world = following();
    world.takeover.blocker = Some(Blocker::TakeoverNotAllowed);
    world.promote(Promote::Switchover);
    world.run();
    assert_eq!(takeover_ready(&world), "False TakeoverNotAllowed");

    world.objects.restore = None;
    world.pod_mut(only_member(&world)).lifecycle = Lifecycle::Deleting;
    world.replace_operator();
    world.run();
    world.takeover.blocker = None;
    world.run();
    assert_promoted(&world);
}

#[test]
fn a_second_standby_fails() {
    let mut world = following();
    world.takeover.blocker = Some(Blocker::AnotherSuccessor);
    world.promote(Promote::Failover);
    world.run();
    assert_eq!(takeover_ready(&world), "False AnotherSuccessor");
    assert_eq!(restore_status(&world).0, RestorePhase::Failed);
    assert!(world.raft.config.is_none());
}

#[test]
fn a_standby_gets_a_new_volume_and_follows_its_spec() {
    let mut world = following();
    let first = only_member(&world);
    world.lose_volume(first);
    world.run();
    assert_ne!(only_member(&world), first);
    world.edit(|cluster| cluster.spec.image = Some("next:1".into()));
    world.run();
    assert_eq!(world.pod_mut(only_member(&world)).image, "next:1");
    assert_eq!(takeover_ready(&world), "True Following");
    world.promote(Promote::Switchover);
    world.run();
    assert_promoted(&world);
}

#[test]
fn the_takeover_permission_follows_the_spec() {
    let mut world = World::settled_with(3);
    world.back_up(|policy| policy.allow_takeover = true);
    world.create_backup("first");
    world.run();
    assert_eq!(takeover_ready(&world), "True TakeoverAllowed");
    world.back_up(|policy| policy.destination.region = Some("west".into()));
    world.run();
    assert_eq!(takeover_ready(&world), "True TakeoverAllowed");
    assert_eq!(world.takeover.row.clone().unwrap().bucket.region, "west");

    world.takeover.row.as_mut().unwrap().failed_check = Some("timeout".into());
    world.run();
    assert_eq!(
        condition(&world, ConditionType::Ready),
        "False SuccessorUnknown"
    );
    // No pod is Ready, but the check may need a rolling update to succeed.
    assert!(world.objects.pods.values().all(|pod| !pod.ready));
    assert_eq!(world.status().ready_replicas, 0);
    let pods = |world: &World| Vec::from_iter(world.objects.pods.values().map(|it| it.member));
    let before = pods(&world);
    world.tick(3_600);
    world.run();
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    world.run();
    assert_eq!(
        condition(&world, ConditionType::Progressing),
        "False Settled"
    );
    assert_eq!(pods(&world), before, "no member is replaced");
    world.back_up(|policy| policy.allow_takeover = false);
    world.run();
    assert_eq!(world.takeover.row, None);
    assert_eq!(condition(&world, ConditionType::Ready), "True Serving");
    assert_eq!(takeover_ready(&world), "absent");
}

#[test]
fn a_sealed_store_is_healed_but_never_restored_in_place() {
    let mut world = primary();
    world.seal();
    world.run();
    assert_eq!(condition(&world, ConditionType::Ready), "False Sealed");
    assert_eq!(
        condition(&world, ConditionType::Progressing),
        "False Settled"
    );
    assert!(world.objects.pods.values().all(|pod| !pod.ready));

    world.lose_volume(m(2));
    world.run();
    world.run_after(3_600);
    assert_eq!(world.voters(), [1, 3, 4].map(m));

    world.restore_in_place("back", |_| {});
    world.run();
    let restore = &world.restores[0].status;
    assert_eq!(restore.phase, RestorePhase::Failed);
    assert!(restore.message.as_ref().unwrap().contains("is sealed"));
}

#[test]
fn a_new_incarnation_of_the_primary_takes_the_permission_from_the_spec() {
    let mut world = primary();
    world.restore_in_place("back", |_| {});
    world.restore_response = Some(RestoreProgress::Reading { percent: 10 });
    world.run();
    let arguments = world.arguments_of(MemberId::new(5, 4)).join(" ");
    assert!(arguments.contains("--allow-takeover={"), "{arguments}");
}

#[test]
fn a_restore_that_drops_backups_says_so() {
    let mut world = World::new();
    world.create_restored(3);
    world.run();
    let events = transitions::between(
        &TaskStoreClusterStatus::default(),
        &world.status(),
        text::NAMES,
    );
    let warning = events.iter().find(|event| event.reason == "BackupsDropped");
    assert!(warning.unwrap().warns && warning.unwrap().message.contains("no spec.backup"));
    assert_eq!(
        condition(&world, ConditionType::Unprotected),
        "True BackupsDropped"
    );
    world.back_up(|_| {});
    world.run();
    assert_eq!(condition(&world, ConditionType::Unprotected), "absent");
}

#[test]
fn a_drained_standby_is_degraded_until_it_has_moved() {
    let mut world = following();
    let member = only_member(&world);
    world
        .cordoned
        .push(world.objects.node_of(member).unwrap().clone());
    world.pod_mut(member).lifecycle = Lifecycle::Deleting;
    world.run();
    world.run_after(299);
    assert_eq!(
        condition(&world, ConditionType::Degraded),
        "True MemberUnschedulable"
    );
    world.run_after(1);
    assert_ne!(only_member(&world), member);
    assert_eq!(takeover_ready(&world), "True Following");
}
