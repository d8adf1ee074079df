//! Tests that a store regains its spread after a zone outage. Zone a has n1 and n4, b has n2, and c has n3.

use crds::ConditionType::{Degraded, ZonesSkewed};
use crds::cluster::{Spread, VolumePolicy};

use crate::catch_up::after_minutes;
use crate::health::{assert_says, says};
use crate::world::{World, m};

const DAY: i64 = 86_400;

/// Returns a store that has replaced its member in zone c by one in zone a. Zone c is still down.
pub fn after_outage(spread: Spread) -> World {
    let mut world = World::new();
    world.has_zone_labels = true;
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec.scheduling.spread = spread);
    world.run();
    world.kill_node("n3");
    after_minutes(&mut world, 5);
    assert_eq!(zones(&world), ["a", "b", "a"]);
    world
}

fn zones(world: &World) -> Vec<String> {
    let zone = |voter| world.objects.pod_of(voter)?.zone.clone();
    world.voters().into_iter().filter_map(zone).collect()
}

#[test]
fn a_zone_that_comes_back_is_reported_and_gets_a_member_if_the_spread_is_required() {
    for (spread, last) in [(Spread::Required, "c"), (Spread::Soft, "a")] {
        let mut world = after_outage(spread);
        assert_eq!(says(&world, ZonesSkewed), "", "no zone is better yet");
        world.revive_node("n3");
        after_minutes(&mut world, 4);
        assert_says(
            &world,
            ZonesSkewed,
            "True ZoneHoldsQuorum",
            "zone a holds 2 of 3",
        );
        assert_says(&world, Degraded, "False", "");
        after_minutes(&mut world, 1);
        assert_eq!(zones(&world), ["a", "b", last]);
        assert_eq!(says(&world, ZonesSkewed).is_empty(), last == "c");
        assert_eq!(
            world.status().replacements.len(),
            1,
            "a move is not counted"
        );
    }
}

#[test]
fn the_leader_moves_if_no_other_member_may() {
    let mut world = after_outage(Spread::Required);
    for volume in world.objects.volumes.values_mut() {
        volume.may_change_zone = volume.member == m(4);
    }
    world.raft.leader = Some(m(4));
    world.revive_node("n3");
    after_minutes(&mut world, 5);
    assert_eq!(zones(&world), ["a", "b", "c"]);
}

#[test]
fn a_successor_in_no_better_zone_is_rolled_back_and_retried_after_a_day() {
    let mut world = after_outage(Spread::Required);
    // The successor then gets the node of the member that it replaces.
    world.full = ["n1", "n2", "n3"].map(String::from).into();
    world.revive_node("n3");
    after_minutes(&mut world, 5);
    assert_says(&world, ZonesSkewed, "True", "retrying at");
    world.full.clear();
    world.run_after(DAY - 1);
    assert_eq!(world.voters(), [1, 2, 4].map(m));
    world.run_after(1);
    assert_eq!(zones(&world), ["a", "b", "c"]);
}
