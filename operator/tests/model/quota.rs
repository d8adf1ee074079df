//! A request that a quota rejects forever must not hold up other work.

use crds::backup::BackupPhase;
use operator::actions::{Action, Impact, PodAction, VolumeAction};
use operator::world::{PodPhase, StartMode};

use crate::world::faults::Effects;
use crate::world::{World, m};

#[test]
fn a_store_scales_in_while_a_policy_rejects_its_pods() {
    let mut world = World::settled_with(5);
    let rejected = &mut Effects::forbidding(&Action::Pod(PodAction::Create {
        member: m(2),
        volume_uid: String::new(),
        start: StartMode::Serve,
        is_voter: true,
    }));
    world.pod_mut(m(2)).phase = PodPhase::Ended;
    world.edit(|cluster| cluster.spec.replicas = 3);
    for _ in 0..60 {
        world.turn();
        let now = world.look().expect("there is a cluster");
        world.reconcile_with_faults(now, rejected);
    }
    let config = world.raft.config.as_ref().expect("it is initialized");
    assert_eq!(config.voters.len(), 3, "{config:?}");
    assert!(!config.voters.contains(&m(2)));
}

#[test]
fn members_are_healed_while_a_quota_rejects_a_new_pvc() {
    let mut world = World::settled_with(3);
    let full = &mut Effects::forbidding(&Action::Volume(VolumeAction::Create(m(4))));
    let run = |world: &mut World, full: &mut Effects| {
        for _ in 0..30 {
            world.turn();
            let now = world.look().expect("there is a cluster");
            world.reconcile_with_faults(now, full);
        }
    };
    let node = world.objects.pod_of(m(2)).and_then(|pod| pod.node.clone());
    world.kill_node(&node.expect("it runs on a node"));
    run(&mut world, full);
    world.tick(600);
    run(&mut world, full);
    assert!(world.objects.volume_of(m(4)).is_none(), "the quota is full");
    world.pod_mut(m(3)).phase = PodPhase::Ended;
    run(&mut world, full);
    assert!(world.serves(m(3)) && world.raft.leader.is_some());
}

/// A policy may come after the dry run, or be about updates alone.
#[test]
fn backups_continue_while_a_policy_rejects_a_new_image() {
    let mut world = World::settled_with(3);
    world.back_up(|_| {});
    world.run();
    let rejected = &mut Effects::forbidding(&Action::Pod(PodAction::SetImage {
        pod: world.pod_mut(m(2)).seen(),
        image: "taskstore:2".into(),
        replaces: None,
        impact: Impact::Nothing,
    }));
    let mut run = |world: &mut World| {
        for _ in 0..30 {
            world.turn();
            let now = world.look().expect("there is a cluster");
            world.reconcile_with_faults(now, rejected);
        }
    };
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    run(&mut world);
    world.create_backup("by-hand");
    run(&mut world);
    let mut pods = world.objects.pods.values();
    assert!(pods.all(|pod| pod.image == "taskstore:1"));
    let backup = &world.objects.backups.objects["by-hand"];
    assert_eq!(backup.status.phase, BackupPhase::Completed);
}
