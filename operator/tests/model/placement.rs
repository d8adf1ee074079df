//! Tests scheduling: replacements find a node, and older Kubernetes versions work.

use operator::actions::{Action, PodAction};

use crate::world::{World, m};
use crds::cluster::{AccessMode, Spread, VolumePolicy};
use crds::{ConditionType, MemberId};
use operator::world::PodProblem;

/// Returns a store with as many nodes as members, which must not share one.
fn as_many_nodes_as_members() -> World {
    let mut world = World::new();
    world.has_affinity = true;
    world.cordoned.push("n4".into());
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec.scheduling.spread = Spread::Required);
    world.run();
    world
}

/// Makes a member useless while its pod goes on running, and waits until it is considered lost.
fn damage(world: &mut World, member: MemberId) {
    let volume = world.objects.volume_of(member).expect("it has a volume");
    let disk = world.disks.get_mut(&volume.uid).expect("it has a disk");
    disk.damage = Some("a frame is bad".into());
    world.run();
    world.run_after(600);
}

#[test]
fn a_successor_takes_the_node_of_the_member_that_it_replaces() {
    let mut world = as_many_nodes_as_members();
    let node = |world: &World, member| {
        world
            .objects
            .pod_of(member)
            .and_then(|pod| pod.node.clone())
    };
    let left = node(&world, m(2));
    damage(&mut world, m(2));
    assert_eq!(world.voters(), [1, 3, 4].map(m));
    assert_eq!(node(&world, m(4)), left);
    // The next one goes where the successor was.
    world.tick(3_600);
    damage(&mut world, m(4));
    assert_eq!(world.voters(), [1, 3, 5].map(m));
    assert_eq!(node(&world, m(5)), left);
}

#[test]
fn the_text_of_the_scheduler_comes_last_and_without_its_note_on_preemption() {
    let mut world = World::settled_with(3);
    world.cordoned.push("n2".into());
    assert!(world.evict(m(2)));
    world.run();
    let text = "0/4 nodes are available: 1 node(s) were unschedulable. preemption: 0/4 nodes are available: 4 \
                Preemption is not helpful for scheduling.";
    world.pod_mut(m(2)).problem = Some(PodProblem::Unschedulable(text.into()));
    world.reconcile();
    for kind in [ConditionType::Progressing, ConditionType::Degraded] {
        let message = world.condition(kind).message;
        assert!(
            message.ends_with("1 node(s) were unschedulable"),
            "{message}"
        );
    }
}

/// The pods of the first renderer are kept apart from all members without exception.
#[test]
fn status_says_that_a_node_is_missing() {
    let mut world = as_many_nodes_as_members();
    for pod in world.rendered_pods.values_mut() {
        let affinity = pod.spec.as_mut().unwrap().affinity.as_mut().unwrap();
        let apart = affinity.pod_anti_affinity.as_mut().unwrap();
        let terms = &mut apart.required_during_scheduling_ignored_during_execution;
        for term in terms.iter_mut().flatten() {
            term.label_selector.as_mut().unwrap().match_expressions = None;
        }
    }
    damage(&mut world, m(2));
    assert_eq!(world.voters(), [1, 2, 3].map(m));
    let waits = world.waits().join("; ");
    assert!(
        waits.contains("m4") && waits.contains("needs its own node: add a node"),
        "{waits}"
    );
    world.cordoned.clear();
    world.run();
    assert_eq!(world.voters(), [1, 3, 4].map(m));
}

#[test]
fn before_kubernetes_1_32_a_sidecar_image_change_recreates_the_pod() {
    let mut world = World::settled_with(3);
    world.set_template("app:1", "work");
    world.objects.old_nodes = ["n1", "n2", "n3", "n4"].map(String::from).into();
    world.run();
    let condition = world.condition(ConditionType::Progressing);
    let words = condition.message;
    assert_eq!(condition.reason, "KubernetesTooOld");
    assert!(
        words.contains("n1, n2, n3, n4") && words.contains("1.32"),
        "{words}"
    );
    let renewed = |world: &World| {
        let is_renewal = |action: &&Action| matches!(action, Action::Pod(PodAction::Renew(..)));
        world.done.iter().filter(is_renewal).count()
    };
    let before = renewed(&world);
    // The main container of a pod changes in place everywhere.
    world.set_template("app:2", "work");
    world.run();
    assert_eq!(renewed(&world), before);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    world.run();
    assert_eq!(renewed(&world), before + 3);
    let pods = || world.objects.pods.values();
    assert!(pods().all(|pod| pod.started_image == "taskstore:2" && pod.ready));
    let is_in_place = |action: &Action| matches!(action, Action::Pod(PodAction::SetImage { .. }));
    assert!(!world.done.iter().any(is_in_place));
}

#[test]
fn status_explains_read_write_once_pod_on_old_nodes() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.storage.access_mode = AccessMode::ReadWriteOncePod);
    world.pod_mut(m(2)).problem = Some(PodProblem::Container(
        "CrashLoopBackOff: back-off 10s".into(),
    ));
    let waits = |world: &World| world.waits().join("; ");
    assert!(!waits(&world).contains("1.32"), "its node is not to blame");
    let node = world.pod_mut(m(2)).node.clone();
    world.objects.old_nodes = node.into_iter().collect();
    assert!(
        waits(&world).contains("before Kubernetes 1.32"),
        "{}",
        waits(&world)
    );
}
