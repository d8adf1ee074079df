//! Tests stores below feature level 10. The model fails if a member of this version joins one that is running.

use crds::ConditionType::{AccessReady, FeatureLevelHeld, Progressing, Ready, Stalled};
use crds::access::Access;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::resources::pod;
use serde_json::json;

use crate::catch_up::after_minutes;
use crate::health::{pods, says};
use crate::world::{World, m};

const HOLDING: &str = "holding:1";
const OLD: &str = "old:1";
const NEW: &str = "taskstore:1";

/// Returns a store without `spec.image`, after the operator's default has changed from `image` to `NEW`.
fn running(image: &str, level: u32) -> World {
    let mut world = World::new();
    world.objects.default_image = image.into();
    world.create(3, Default::default(), Default::default());
    start_at(&mut world, level);
    assert_serves(&world, image, level);
    world.objects.default_image = NEW.into();
    world.replace_operator();
    world.run();
    world
}

/// Starts a store with data of this level, and the same `spec.featureLevel`.
fn start_at(world: &mut World, level: u32) {
    world.edit(|it| it.spec.feature_level = Some(level));
    while world.objects.pods.is_empty() {
        world.step();
    }
    world.raft.feature_level = level;
    world.run();
}

pub fn held_at(level: u32) -> World {
    running(HOLDING, level)
}

fn set_image(world: &mut World, image: &str) {
    world.edit(|it| it.spec.image = Some(image.into()));
    world.run();
}

#[track_caller]
fn assert_serves(world: &World, image: &str, level: u32) {
    let images = Vec::from_iter(world.objects.pods.values().map(|it| &*it.image));
    assert_eq!((images, world.raft.feature_level), (vec![image; 3], level));
    assert_says(world, Ready, "True");
}

#[track_caller]
fn assert_says(world: &World, kind: crds::ConditionType, part: &str) {
    let message = says(world, kind);
    assert!(message.contains(part), "{message}");
}

#[test]
fn an_operator_upgrade_alone_keeps_the_hold_and_the_pods() {
    let mut world = held_at(8);
    let before = pods(&world);
    world.edit(|it| it.spec.feature_level = None);
    world.run();
    world.run_after(6 * 86_400);
    assert_serves(&world, HOLDING, 8);
    assert_says(&world, FeatureLevelHeld, "True FinalizationScheduled");
    assert_says(&world, Progressing, "False Settled");
    world.run_after(86_400);
    assert_serves(&world, HOLDING, 10);
    assert_eq!(pods(&world), before);
}

#[test]
fn a_store_is_finalized_before_it_rolls_to_another_image() {
    let changes: [fn(&mut World); 2] = [
        |it| it.edit(|cluster| cluster.spec.image = Some(NEW.into())),
        |it| {
            let now = Time(it.now);
            it.edit(|cluster| cluster.spec.restarted_at = Some(now));
        },
    ];
    for level in 6..=9 {
        for change in changes {
            let mut world = held_at(level);
            world.edit(|it| it.spec.feature_level = None);
            change(&mut world);
            let done = world.run();
            let first = done
                .iter()
                .find(|it| it.contains("raise") || it.contains("Rollout"));
            assert_eq!(first.unwrap(), "raise feature level to 10 at m1");
            assert_serves(&world, NEW, 10);
            assert_says(&world, Progressing, "False Settled");
        }
    }
}

#[test]
fn a_hold_in_the_spec_blocks_another_image_and_says_so() {
    let mut world = held_at(9);
    let before = pods(&world);
    set_image(&mut world, "next:1");
    world.run_after(30 * 86_400);
    assert_eq!(pods(&world), before);
    assert_says(&world, Stalled, "True UpgradeBlocked");
    assert_says(&world, Stalled, "set spec.featureLevel to 10");

    let mut reverted = world.clone();
    set_image(&mut reverted, HOLDING);
    assert_says(&reverted, Progressing, "False Settled");
    reverted.edit(|it| it.spec.restarted_at = Some(Time(world.now)));
    reverted.run();
    assert_ne!(pods(&reverted), before, "the same image may roll");
    assert_serves(&reverted, HOLDING, 9);

    world.edit(|it| it.spec.feature_level = Some(10));
    world.run();
    assert_serves(&world, "next:1", 10);
    assert_says(&world, FeatureLevelHeld, "True HeldBySpec");
}

#[test]
fn lost_pods_and_new_members_get_the_image_that_the_store_runs() {
    for (image, wanted) in [(HOLDING, None), (HOLDING, Some(NEW)), (OLD, Some(NEW))] {
        let mut world = running(image, 9);
        world.edit(|it| it.spec.image = wanted.map(Into::into));
        world.run();
        world.objects.pods.retain(|_, it| it.member == m(2));
        world.run();
        assert_serves(&world, image, 9);
        world.lose_volume(m(3));
        after_minutes(&mut world, 5);
        assert_eq!(world.voters(), [1, 2, 4].map(m));
        assert_serves(&world, image, 9);
        if image == HOLDING {
            world.edit(|it| it.spec.feature_level = None);
            set_image(&mut world, NEW);
            assert_serves(&world, NEW, 10);
        }
    }
}

#[test]
fn finalizing_waits_for_a_member_that_is_down() {
    let mut world = held_at(8);
    let node = world.objects.node_of(m(2)).unwrap().clone();
    world.kill_node(&node);
    world.edit(|it| it.spec.feature_level = None);
    set_image(&mut world, NEW);
    assert_says(&world, Progressing, "needs every member to be reachable");
    assert_eq!(world.raft.feature_level, 8);
    world.revive_node(&node);
    world.run();
    assert_serves(&world, NEW, 10);
}

#[test]
fn members_without_level_10_are_upgraded_only_through_hibernation() {
    for (limit, loses_a_volume) in [(None, false), (Some(9), false), (None, true)] {
        let mut world = running(OLD, 9);
        let before = pods(&world);
        world.edit(|it| it.spec.feature_level = limit);
        set_image(&mut world, NEW);
        world.run_after(30 * 86_400);
        assert_eq!((pods(&world), world.status().operation), (before, None));
        assert_says(&world, Stalled, "take a backup, set spec.hibernated");

        world.edit(|it| it.spec.hibernated = true);
        world.run();
        assert!(world.objects.pods.is_empty());
        if loses_a_volume {
            world.lose_volume(m(3));
        }
        world.edit(|it| it.spec.hibernated = false);
        world.run();
        after_minutes(&mut world, 5);
        assert_serves(&world, NEW, 10);
        assert_says(&world, Progressing, "False Settled");
    }
}

#[test]
fn a_wrong_image_can_be_corrected_after_waking() {
    let mut world = running(OLD, 9);
    world.edit(|it| it.spec.hibernated = true);
    world.run();
    world.edit(|it| it.spec.hibernated = false);
    set_image(&mut world, "bad:1");
    set_image(&mut world, NEW);
    assert_serves(&world, NEW, 10);
}

#[test]
fn a_new_or_restored_store_starts_at_level_10_despite_a_lower_limit() {
    let creations: [fn(&mut World); 2] = [
        |it| it.create(3, Default::default(), Default::default()),
        |it| it.create_restored(3),
    ];
    for create in creations {
        let mut world = World::new();
        create(&mut world);
        start_at(&mut world, 7);
        assert_serves(&world, NEW, 10);
        assert_says(&world, Progressing, "False Settled");
        let member = &pod::common(world.cluster.as_ref().unwrap()).containers[0];
        let limit = member
            .env
            .iter()
            .flatten()
            .find(|it| it.name == "TASKSTORE_FEATURE_LEVEL");
        assert_eq!(limit.unwrap().value.as_deref(), Some("10"));
    }
}

#[test]
fn an_open_store_is_closed_even_if_its_level_can_take_no_rule() {
    let mut world = held_at(8);
    let access: Access = serde_json::from_value(json!({
        "oidc": {"issuer": "https://id.example.com", "audience": "ui"},
        "rules": [{"to": [{"group": "admins"}], "may": ["Manage"]}],
    }))
    .unwrap();
    world.edit(|it| it.spec.access = Some(access.clone()));
    world.run();
    assert_eq!(world.contents.access, Some(Access::default()));
    assert_says(&world, AccessReady, "False RulesTooEarly");

    world.edit(|it| it.spec.feature_level = Some(9));
    world.run();
    assert_eq!(world.contents.access, Some(access));
    assert_says(&world, AccessReady, "True RulesCount");
}

#[test]
fn a_store_that_cannot_be_held_gets_no_settings() {
    let mut world = running(OLD, 9);
    // Without its silent member, the store cannot rise.
    let node = world.objects.node_of(m(2)).unwrap().clone();
    world.kill_node(&node);
    world.raft.feature_level = 4;
    world.contents.access = None;
    world.edit(|it| it.spec.access = Some(Access::default()));
    world.back_up(|policy| policy.allow_takeover = true);
    world.run();
    assert_eq!(world.contents.access, None);
    assert_says(&world, crds::ConditionType::TakeoverReady, "no takeover");
    assert_says(&world, AccessReady, "not applied at feature level 4");
}
