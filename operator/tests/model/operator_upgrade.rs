//! Tests that upgrading only the operator leaves the members, their images and the existing conditions alone.

use crds::ConditionType::{Degraded, Progressing, Quorate, Ready, ZonesSkewed};
use crds::cluster::Spread;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::catch_up::after_minutes;
use crate::health::{pods, says};
use crate::sick_members::stall;
use crate::world::{World, m};
use crate::zones::after_outage;

/// Starts an operator with another default image, over objects without what only this version writes.
fn upgrade(world: &mut World) {
    let volumes = world.objects.volumes.values_mut();
    volumes.for_each(|it| it.may_change_zone = false);
    let mut status = world.status();
    status.members.iter_mut().for_each(|it| it.image = None);
    world.write_status(status);
    world.objects.default_image = "taskstore:2".into();
    world.replace_operator();
    world.run();
}

fn images(world: &World) -> Vec<&str> {
    world.objects.pods.values().map(|it| &*it.image).collect()
}

/// Members of the previous release report a stalled disk, and nothing else. The conditions are those that its operator
/// gives.
#[test]
fn earlier_members_on_slow_disks_and_in_one_zone_stay_as_they_are() {
    let slow = "True WaitingForMembers: voters are down, lagging or not Ready: PODS; evictions are blocked until they \
                recover; BEHIND";
    let stalled_disks = "True DiskStalled: voters have a stalled disk: PODS";
    for (stalled, progressing, degraded) in [
        (
            &[][..],
            "False Settled: nothing to do",
            "False AllMembersHealthy: all voters are healthy",
        ),
        (&[1, 2], slow, stalled_disks),
        (&[2, 4], slow, stalled_disks),
        (&[1, 2, 4], slow, stalled_disks),
    ] {
        let mut world = after_outage(Spread::Required);
        stalled.iter().for_each(|it| stall(&mut world, m(*it)));
        world.revive_node("n3");
        world.pod_mut(m(2)).zone = Some("a".into());
        upgrade(&mut world);
        let before = pods(&world);
        for _ in 0..48 {
            world.run_after(3_600);
        }
        assert_eq!((pods(&world), world.raft.given.len()), (before, 4));
        assert_eq!(images(&world), ["taskstore:1"; 3]);
        let names = Vec::from_iter(stalled.iter().map(|it| format!("demo-1-{it}"))).join(", ");
        let followers = stalled.iter().filter(|it| **it != 1);
        let behind =
            followers.map(|it| format!("demo-1-{it} is not catching up (snapshot 2, 40% of 3Gi)"));
        let progressing = &*progressing.replace("BEHIND", &Vec::from_iter(behind).join("; "));
        for (kind, expected) in [
            (Ready, "True Serving: serving reads and writes"),
            (Quorate, "True QuorumAlive: the leader has a quorum"),
            (Progressing, progressing),
            (Degraded, degraded),
        ] {
            assert_eq!(says(&world, kind), expected.replace("PODS", &names));
        }
    }
}

#[test]
fn a_skew_of_earlier_members_is_reported_with_the_way_to_end_it() {
    let mut world = after_outage(Spread::Required);
    world.revive_node("n3");
    upgrade(&mut world);
    let skew = says(&world, ZonesSkewed);
    assert!(
        skew.contains("one of demo-1-1, demo-1-4 moved, annotate its PVC"),
        "{skew}"
    );
}

#[test]
fn a_lost_pod_returns_with_its_image_and_a_new_member_gets_the_default() {
    let mut world = World::settled_with(3);
    upgrade(&mut world);
    let losses: [fn(&mut World); 3] = [
        |it| assert!(it.evict(m(2))),
        |it| it.objects.pods.clear(),
        |it| {
            it.edit(|cluster| cluster.spec.hibernated = true);
            it.run();
            it.edit(|cluster| cluster.spec.hibernated = false);
        },
    ];
    for lose in losses {
        lose(&mut world);
        world.run();
        assert_eq!(images(&world), ["taskstore:1"; 3]);
    }
    world.lose_volume(m(3));
    after_minutes(&mut world, 5);
    assert_eq!(
        images(&world),
        ["taskstore:1", "taskstore:1", "taskstore:2"]
    );
}

/// A pod that is lost before its turn gets the new template, so the rolling update would skip it.
#[test]
fn a_rolling_update_takes_the_default_image_even_if_a_pod_is_lost_meanwhile() {
    let mut world = World::settled_with(3);
    upgrade(&mut world);
    let now = Time(world.now);
    world.edit(|cluster| cluster.spec.restarted_at = Some(now));
    world.step();
    world.objects.pods.retain(|_, pod| pod.member != m(3));
    world.run();
    assert_eq!(images(&world), ["taskstore:2"; 3]);
}

#[test]
fn an_image_that_never_started_is_not_kept() {
    let mut world = World::settled_with(3);
    world.objects.default_image = "bad:1".into();
    world.lose_volume(m(3));
    after_minutes(&mut world, 5);
    world.objects.default_image = "taskstore:2".into();
    world.objects.pods.retain(|_, pod| pod.member != m(4));
    world.run();
    assert_eq!(world.voters(), [1, 2, 4].map(m));
}
