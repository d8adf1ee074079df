//! Drains every node in turn, starting at each moment of a change. No drain may cost the quorum, and the change
//! must end as it would without drains.

use crate::cases::{change_image, change_resources, lose_volume, resize};
use crate::world::{NODES, World, m, runs};
use crds::MemberId;
use crds::cluster::{OnDrain, VolumePolicy};
use operator::world::Lifecycle;

const DRAIN_STEPS_MAX: usize = 120;

struct Change {
    name: &'static str,
    from: i32,
    to: i32,
    begins: fn(&mut World),
}

#[rustfmt::skip]
const CHANGES: [Change; 6] = [
    Change { name: "scale out", from: 3, to: 5, begins: resize::<5> },
    Change { name: "scale in", from: 5, to: 3, begins: resize::<3> },
    Change { name: "another image", from: 3, to: 3, begins: change_image },
    Change { name: "other resources", from: 3, to: 3, begins: change_resources },
    Change { name: "other resources of five", from: 5, to: 5, begins: change_resources },
    Change { name: "replacement", from: 3, to: 3, begins: lose_volume },
];

/// Runs a turn and a reconcile. Returns whether anything changed.
fn step(world: &mut World) -> bool {
    let before = world.look();
    world.step();
    world.look() != before
}

/// Drains a node like `kubectl drain`, which repeats evictions until no pod is left there. If two voters share the
/// node, the drain may get stuck: the first one has no other node to restart on, and the second may not leave
/// until the first is back. A condition must then say so, and the node is uncordoned.
fn drain(world: &mut World, node: &str) {
    world.cordoned.push(node.to_owned());
    let begun = there(world, node).len();
    for _ in 0..DRAIN_STEPS_MAX {
        let left = there(world, node);
        if left.is_empty() {
            break;
        }
        for (member, lifecycle) in left {
            if lifecycle == Lifecycle::Present {
                world.evict(member);
            }
        }
        if !step(world) {
            // Two voters shared the node: the second one waits until the first has another place.
            world.tick(60);
        }
    }
    let (left, summary) = (there(world, node), world.summary());
    let is_reported = summary
        .iter()
        .any(|line| line == "Degraded True DrainWaiting");
    assert!(
        left.is_empty() || (begun > 1 && is_reported),
        "{node} keeps {left:?}: {summary:#?} {:#?}",
        world.waits()
    );
    world.cordoned.retain(|known| known != node);
}

fn there(world: &World, node: &str) -> Vec<(MemberId, Lifecycle)> {
    let pods = world.objects.pods.values();
    let there = pods.filter(|pod| pod.node.as_deref() == Some(node));
    there.map(|pod| (pod.member, pod.lifecycle)).collect()
}

fn drained_after(change: &Change, reconciles: usize, on_drain: OnDrain) {
    let mut world = World::new();
    world.create(change.from, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| {
        cluster.spec.replacement.on_drain = on_drain;
        cluster.spec.replacement.max_per_hour = 10;
    });
    world.run();
    (change.begins)(&mut world);
    for _ in 0..reconciles {
        step(&mut world);
    }
    for (node, _) in NODES {
        drain(&mut world, node);
    }
    for _ in 0..5 {
        world.run();
        world.tick(700);
    }
    assert_eq!(world.run(), Vec::<String>::new());
    assert_eq!(world.waits(), Vec::<String>::new());
    let config = world.raft.config.as_ref().expect("it serves");
    assert_eq!(config.voters.len() as i32, change.to);
    assert!(config.learners.is_empty() && config.joint.is_empty());
    assert!(config.voters.iter().all(|voter| world.serves(*voter)));
    assert_eq!(world.objects.pods.len(), config.voters.len());
    let seen = world.look().expect("there is a cluster");
    assert_eq!(operator::plan::outdated(&seen.0, &seen.1, world.now), []);
}

#[test]
#[ignore = "slow"]
fn every_node_is_drained_in_the_middle_of_every_change() {
    let moments = CHANGES.iter().flat_map(|change| {
        let policies = [OnDrain::Wait, OnDrain::Replace];
        (0..24)
            .step_by(4)
            .flat_map(move |reconciles| policies.map(|policy| (change, reconciles, policy)))
    });
    let moments: Vec<(&Change, usize, OnDrain)> = moments.collect();
    let failed = runs::failed(&moments, |(change, reconciles, policy)| {
        drained_after(change, *reconciles, *policy);
    });
    runs::report(&format!(
        "drains: run={} failed={}",
        moments.len(),
        failed.len()
    ));
    let failed = failed
        .iter()
        .map(|(change, reconciles, policy)| (change.name, reconciles, policy));
    let failed: Vec<_> = failed.collect();
    assert!(failed.is_empty(), "{failed:?}");
}

/// The new member's pod was deleted against the PDB, and its volume is tied to the cordoned node.
#[test]
fn a_new_member_pinned_to_a_cordoned_node_is_replaced() {
    let mut world = World::settled_with(3);
    resize::<5>(&mut world);
    let node = loop {
        step(&mut world);
        let pod = world.objects.pod_of(m(4));
        if let Some(node) = pod.and_then(|pod| pod.node.clone()) {
            break node;
        }
    };
    world.cordoned.push(node);
    world.pod_mut(m(4)).lifecycle = Lifecycle::Deleting;
    for _ in 0..4 {
        world.run();
        world.tick(700);
    }
    let config = world.raft.config.as_ref().expect("it serves");
    let voters: Vec<MemberId> = config.voters.iter().copied().collect();
    assert!(voters.len() == 5 && !voters.contains(&m(4)), "{voters:?}");
}

/// The leader moves to a node that is not cordoned, and stays if there is none.
#[test]
fn leadership_leaves_a_cordoned_node_and_does_not_flap() {
    for (closed, leads) in [(&[1][..], 2), (&[1, 2], 3), (&[2, 3], 1), (&[1, 2, 3], 1)] {
        let mut world = World::settled_with(3);
        assert_eq!(world.raft.leader, Some(m(1)));
        for member in closed {
            let node = world.pod_mut(m(*member)).node.clone();
            world.cordoned.extend(node);
        }
        world.run();
        assert_eq!(world.raft.leader, Some(m(leads)), "{closed:?}");
    }
}

/// The end of the member's pod is never confirmed, and the pod may come back with its node.
#[test]
fn a_removed_member_on_a_dead_node_loses_its_certificate() {
    let mut world = World::settled_with(5);
    let node = world.objects.pod_of(m(3)).and_then(|pod| pod.node.clone());
    world.kill_node(&node.expect("it runs on a node"));
    world.pod_mut(m(3)).lifecycle = Lifecycle::Deleting;
    world.run();
    assert!(world.trust.is_issued(m(3)));
    world.edit(|cluster| cluster.spec.replicas = 3);
    world.run();
    let config = world.raft.config.as_ref().expect("it serves");
    assert!(!config.voters.contains(&m(3)) && !world.trust.is_issued(m(3)));
}

#[test]
fn a_lagging_voter_blocks_evictions_unless_its_lag_is_brief() {
    let mut world = World::settled_with(3);
    let min_available = |world: &World| world.objects.budget.as_ref().unwrap().min_available;
    let healthy = world.status();
    world.raft.slow.insert(m(3));
    world.raft.is_lag_brief = true;
    world.run();
    assert_eq!((min_available(&world), world.status()), (2, healthy));
    // A new leader reports lasting lag as brief again.
    for is_lag_brief in [false, true] {
        world.raft.is_lag_brief = is_lag_brief;
        world.run();
        assert_eq!(min_available(&world), 3);
    }
    world.raft.slow.clear();
    world.run();
    assert_eq!(min_available(&world), 2);
}

fn replacing_on_drain() -> World {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replacement.on_drain = OnDrain::Replace);
    world.run();
    world
}

/// Evicts a member while only its node is cordoned. Returns whether it was replaced at once.
fn is_replaced_on_drain(world: &mut World, member: MemberId) -> bool {
    world.cordoned = Vec::from_iter(world.objects.node_of(member).cloned());
    world.run();
    assert!(world.evict(member));
    world.run();
    !world.voters().contains(&member)
}

#[test]
fn drains_replace_each_member_once_an_hour_whatever_the_limit() {
    let mut world = replacing_on_drain();
    let replaced = [1, 2, 3, 4].map(|number| is_replaced_on_drain(&mut world, m(number)));
    assert_eq!(replaced, [true, true, true, false]);
    let waits = world.waits().join("; ");
    assert!(
        waits.contains("maxPerHour (1)") && waits.contains("raise it to 4"),
        "{waits}"
    );
}

#[test]
fn an_unschedulable_member_keeps_the_limit_unless_its_node_is_cordoned() {
    let mut world = replacing_on_drain();
    assert!(is_replaced_on_drain(&mut world, m(1)));
    world.cordoned.clear();
    world.full.push("n2".into());
    assert!(world.evict(m(2)));
    world.run();
    assert_eq!(world.voters(), [2, 3, 4].map(m));
}

#[test]
fn drains_keep_the_limit_from_a_failed_replacement_until_one_succeeds() {
    let mut world = replacing_on_drain();
    world.raft.slow.insert(m(4));
    assert!(!is_replaced_on_drain(&mut world, m(1)));
    world.lose_volume(m(4));
    world.run();
    world.run_after(300);
    assert_eq!(
        (world.raft.given.len(), world.status().operation),
        (4, None)
    );
    world.run_after(3_300);
    assert_eq!(world.voters(), [2, 3, 5].map(m));
    assert!(is_replaced_on_drain(&mut world, m(2)));
}
