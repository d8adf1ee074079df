//! Tests when an upgrade is finalized.

use crds::ConditionType::{FeatureLevelHeld, Progressing};

use crate::standby::condition;
use crate::world::{World, m};

const DAY: i64 = 86_400;

fn set_image(world: &mut World, image: &str) {
    world.edit(|cluster| cluster.spec.image = Some(image.into()));
    world.run();
}

fn set_level(world: &mut World, level: Option<u32>) {
    world.edit(|cluster| cluster.spec.feature_level = level);
    world.run();
}

/// Returns a store at level 10 whose members support level 11.
fn upgraded(level: Option<u32>) -> World {
    let mut world = World::settled_with(3);
    let pods = world.objects.pods.clone();
    set_level(&mut world, level);
    assert_eq!(world.objects.pods, pods, "the field restarts nothing");
    set_image(&mut world, "next:1");
    world
}

fn assert_finalized_after(world: &mut World, seconds: i64) {
    world.run_after(seconds - 1);
    assert_eq!(world.raft.feature_level, 10);
    assert_eq!(
        condition(world, FeatureLevelHeld),
        "True FinalizationScheduled"
    );
    world.run_after(1);
    assert_eq!(
        (world.raft.feature_level, world.status().upgrade),
        (11, None)
    );
    assert_eq!(condition(world, FeatureLevelHeld), "absent");
}

#[test]
fn an_upgrade_is_finalized_after_a_week_despite_outages() {
    let mut world = upgraded(None);
    world.run_after(DAY);
    let node = world.objects.node_of(m(2)).unwrap().clone();
    world.kill_node(&node);
    world.replace_operator();
    world.run();
    world.revive_node(&node);
    world.run();
    assert_finalized_after(&mut world, 6 * DAY);
}

#[test]
fn another_image_or_a_lost_status_restarts_the_timer() {
    let changes: [fn(&mut World); 2] = [
        |it| set_image(it, "next:2"),
        |it| it.write_status(Default::default()),
    ];
    for change in changes {
        let mut world = upgraded(None);
        world.run_after(6 * DAY);
        change(&mut world);
        world.run();
        assert_finalized_after(&mut world, 7 * DAY);
    }
}

#[test]
fn a_held_upgrade_can_be_reverted() {
    let mut world = upgraded(Some(10));
    world.run_after(30 * DAY);
    assert_eq!(condition(&world, FeatureLevelHeld), "True HeldBySpec");
    assert_eq!(condition(&world, Progressing), "False Settled");
    let mut unpinned = world.clone();
    set_level(&mut unpinned, None);
    assert_finalized_after(&mut unpinned, 7 * DAY);

    set_image(&mut world, "taskstore:1");
    assert_eq!(condition(&world, Progressing), "False Settled");
    assert_eq!(
        (world.raft.feature_level, world.status().upgrade),
        (10, None)
    );
}

#[test]
fn a_higher_level_finalizes_at_once_and_a_lower_one_changes_nothing() {
    let mut world = upgraded(Some(13));
    assert_eq!(world.raft.feature_level, 11);
    set_level(&mut world, Some(6));
    assert_eq!(world.raft.feature_level, 11);
    assert_eq!(condition(&world, Progressing), "False Settled");

    let mut world = World::settled_with(3);
    set_level(&mut world, Some(10));
    set_image(&mut world, "next:1");
    assert_eq!(
        world.raft.feature_level, 10,
        "it rises no further than the spec allows"
    );
}
