//! Tests quorum loss: what the operator offers, what invalidates the offer, and that a recovery yields a complete store
//! whatever was in progress.

use operator::actions::{Action, MemberAction, PodAction};
use std::collections::BTreeMap;

use crate::world::{World, m};
use crds::MemberId;
use crds::cluster::VolumePolicy;
use crds::status::{Health, LogId, OperationKind, Step};
use operator::plan::plan;
use operator::world::{Lifecycle, VolumeState};

/// Returns a cluster in which all members except `left` run on nodes without power.
fn without_quorum(size: i32, left: &[MemberId]) -> World {
    let mut world = World::settled_with(size);
    cut(&mut world, left);
    world.run();
    world
}

fn cut(world: &mut World, left: &[MemberId]) {
    for disk in world.disks.values_mut() {
        disk.is_off = disk.member.is_some_and(|member| !left.contains(&member));
    }
}

fn wait_for_offer(world: &mut World) {
    world.run();
    world.run_after(60);
}

fn operation(world: &World) -> Option<(OperationKind, Step)> {
    let job = world.status().operation?.job.fields();
    Some((job.kind, job.step))
}

/// Returns a cluster whose recovery is acknowledged and recorded, while every pod still exists.
fn about_to_stop(size: i32, left: &[MemberId]) -> World {
    let mut world = without_quorum(size, left);
    wait_for_offer(&mut world);
    world.acknowledge();
    world.step();
    assert_eq!(
        operation(&world),
        Some((OperationKind::Recover, Step::StopMembers))
    );
    world
}

fn run_without_recovering(world: &mut World) {
    let done = world.run();
    assert!(!done.concat().contains("QuorumLost"), "{done:#?}");
}

fn set_log(world: &mut World, member: MemberId, term: u64, index: u64) {
    let mut disks = world.disks.values_mut();
    let disk = disks.find(|disk| disk.member == Some(member));
    let disk = disk.expect("it has a disk");
    disk.held = 0;
    let known = disk.known.as_mut();
    known.expect("it has a configuration").log_id = LogId { term, index };
}

#[test]
fn no_recovery_is_offered_while_members_may_be_restarting() {
    let mut world = without_quorum(3, &[m(1)]);
    let first = world.status().recovery.expect("the loss is noted");
    assert_eq!((first.nonce, first.source), (None, None));
    let seen = world.look().expect("there is a cluster");
    let wake_at = plan(&seen.0, &seen.1, world.now).wake_at;
    assert_eq!(
        wake_at.map(|at| at.duration_since(world.now).as_secs()),
        Some(30)
    );
    world.run_after(30);
    let then = world.status().recovery.expect("it is offered");
    assert_eq!(then.since, first.since);
    assert_eq!((then.source, then.missing), (Some(m(1)), vec![m(2), m(3)]));
}

#[test]
fn a_reachable_quorum_without_a_leader_is_not_quorum_loss() {
    let mut world = without_quorum(5, &[m(1), m(2), m(3)]);
    wait_for_offer(&mut world);
    world.raft.leader = None;
    let seen = world.look().expect("there is a cluster");
    assert_eq!(plan(&seen.0, &seen.1, world.now).progress.recovery, None);
}

#[test]
fn the_best_survivor_is_chosen_by_term_first() {
    let mut world = without_quorum(5, &[m(2), m(4)]);
    set_log(&mut world, m(2), 1, 900);
    set_log(&mut world, m(4), 2, 40);
    wait_for_offer(&mut world);
    let by_term = world.status().recovery.expect("it is offered");
    assert_eq!(by_term.source, Some(m(4)));
    let bound = by_term.loss_bound.expect("it says what is lost");
    let missing = "ends at 2.40; only demo-1-1, demo-1-3, demo-1-5";
    assert!(bound.contains(missing), "{bound}");

    set_log(&mut world, m(2), 2, 41);
    world.run();
    let by_index = world.status().recovery.expect("it is offered");
    assert_eq!(by_index.source, Some(m(2)));
    assert_ne!(
        by_index.nonce, by_term.nonce,
        "other log ends, another nonce"
    );
}

#[test]
fn a_partitioned_leader_is_a_normal_survivor() {
    let mut world = without_quorum(3, &[m(1)]);
    wait_for_offer(&mut world);
    let nonce = world.status().recovery.and_then(|offer| offer.nonce);
    let (cluster, mut observed) = world.look().expect("there is a cluster");
    let report = observed.members.get_mut(&m(1)).expect("a report");
    let raft = report
        .report
        .as_mut()
        .and_then(|report| report.raft.as_mut());
    let raft = raft.expect("it runs");
    raft.leads = true;
    let silent = Health::Unreachable;
    raft.peers = BTreeMap::from([(m(2), silent), (m(3), silent)]);
    let planned = plan(&cluster, &observed, world.now);
    assert_eq!(
        planned.progress.recovery.and_then(|offer| offer.nonce),
        nonce
    );
}

#[test]
fn a_damaged_member_is_no_survivor() {
    let mut world = without_quorum(5, &[m(1), m(2)]);
    let mut disks = world.disks.values_mut();
    let disk = disks.find(|disk| disk.member == Some(m(1)));
    disk.expect("it has a disk").damage = Some("a frame is bad".into());
    wait_for_offer(&mut world);
    let offer = world.status().recovery.expect("it is offered");
    assert_eq!(offer.source, Some(m(2)));
    assert_eq!(offer.missing, [1, 3, 4, 5].map(m).to_vec());
}

#[test]
fn a_quorum_that_returns_before_the_first_pod_deletion_cancels_the_recovery() {
    let mut world = about_to_stop(3, &[m(1)]);
    cut(&mut world, &[m(1), m(2), m(3)]);
    run_without_recovering(&mut world);
    assert_eq!((operation(&world), world.status().recovery), (None, None));
    assert_eq!(world.raft.config.map(|config| config.voters.len()), Some(3));
}

/// Somebody else has deleted the pod of a survivor.
#[test]
fn a_member_that_returns_before_the_first_pod_deletion_invalidates_the_nonce() {
    let mut world = about_to_stop(5, &[m(1), m(2)]);
    world.pod_mut(m(2)).lifecycle = Lifecycle::Deleting;
    cut(&mut world, &[m(1), m(3)]);
    run_without_recovering(&mut world);
}

#[test]
fn a_changed_survivor_log_invalidates_the_nonce() {
    let mut world = about_to_stop(5, &[m(1), m(2)]);
    set_log(&mut world, m(2), 3, 77);
    run_without_recovering(&mut world);
    assert_eq!(operation(&world), None);
    assert!(
        world.waits()[0].contains("does not match"),
        "{:#?}",
        world.waits()
    );
}

#[test]
fn survivors_are_rechecked_right_before_the_first_pod_deletion() {
    let mut world = about_to_stop(3, &[m(1)]);
    let seen = world.look().expect("there is a cluster");
    let actions = world.plan_for(&seen).actions;
    let first = actions.iter().position(
        |action| matches!(action, Action::Member(MemberAction::ConfirmLoss(survivors)) if survivors.len() == 1),
    );
    let deleted = actions
        .iter()
        .position(|action| matches!(action, Action::Pod(PodAction::Delete(..))));
    assert!(first.is_some() && first < deleted, "{actions:#?}");
    // The survivor's log has grown since the decision.
    set_log(&mut world, m(1), 3, 77);
    let done = world.reconcile_once(&seen, usize::MAX);
    assert!(
        done.last().expect("it tried").contains("refused"),
        "{done:#?}"
    );
    assert_eq!(world.objects.pods.len(), 3);
}

#[test]
fn a_leader_of_the_old_incarnation_is_ignored_and_gets_no_new_pod() {
    let mut world = World::settled_with(3);
    let stale = world.look().expect("there is a cluster");
    for number in [2, 3] {
        world.lose_volume(m(number));
    }
    wait_for_offer(&mut world);
    world.acknowledge();
    world.run();
    let (cluster, observed) = world.look().expect("there is a cluster");
    let mut deceived = observed.clone();
    let earlier = stale.1.members.get(&m(1)).expect("it led").clone();
    deceived.members.insert(m(1), earlier);
    assert_eq!(
        plan(&cluster, &deceived, world.now),
        plan(&cluster, &observed, world.now)
    );
    // An operator that missed the recovery must not recreate any old member's pod.
    let mut slept = stale;
    slept.1.pods.clear();
    let done = world.reconcile_once(&slept, usize::MAX);
    assert!(
        done.iter().all(|line| !line.starts_with("create pod")),
        "{done:#?}"
    );
    assert_eq!(world.objects.pods.len(), 3);
}

#[test]
fn the_new_incarnation_is_above_those_that_only_the_bucket_knows_of() {
    let rows = [(0, false, 2), (7, false, 8), (7, true, 2)];
    for (in_bucket, is_down, expected) in rows {
        let mut world = World::settled_with(3);
        world.back_up(|_| {});
        world.run();
        world.bucket.incarnation_max = in_bucket;
        world.bucket.is_down = is_down;
        cut(&mut world, &[m(1)]);
        wait_for_offer(&mut world);
        world.acknowledge();
        let all = (1..=3).map(m).collect();
        world.edit(|cluster| cluster.spec.recovery.accept_unconfirmed = all);
        world.run();
        let voters = world.voters();
        let incarnations: Vec<u16> = voters.iter().map(|voter| voter.incarnation()).collect();
        assert_eq!(incarnations, [expected; 3], "{in_bucket}, down: {is_down}");
    }
}

#[test]
fn a_volume_of_another_cluster_of_this_name_is_left_alone() {
    let mut world = World::settled_with(3);
    let mut foreign = world.objects.volume_of(m(1)).expect("a volume").clone();
    foreign.name = "demo-1-9".into();
    foreign.member = m(9);
    foreign.uid = "another".into();
    foreign.cluster_id = "another".into();
    world.objects.volumes.insert(foreign.name.clone(), foreign);
    for number in [2, 3] {
        world.lose_volume(m(number));
    }
    wait_for_offer(&mut world);
    world.acknowledge();
    world.run();
    let state = |world: &World, name: &str| world.objects.volumes[name].state;
    assert_eq!(state(&world, "demo-1-9"), VolumeState::Formatted);
    let voters = world.voters();
    assert_eq!(voters.len(), 3);
    assert!(voters.iter().all(|voter| voter.number() > 9), "{voters:?}");
}

/// Adds a volume of another store, with this cluster's name and the number of one of its members.
fn put_double(world: &mut World) {
    let mut double = world.objects.volume_of(m(1)).expect("a volume").clone();
    double.name = "another-1-1".into();
    double.uid = "another".into();
    double.cluster_id = "another".into();
    world.objects.volumes.insert(double.name.clone(), double);
}

#[test]
fn a_volume_of_another_cluster_takes_no_members_place() {
    let mut world = World::settled_with(3);
    put_double(&mut world);
    assert_eq!(world.run(), Vec::<String>::new());
}

#[test]
fn a_store_is_adopted_once_another_ones_volume_is_retired() {
    let mut world = World::settled_with(3);
    let identity = |world: &World| world.cluster.clone()?.status?.identity;
    let before = identity(&world).expect("it serves");
    world.delete_cluster();
    world.run();
    put_double(&mut world);
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.run();
    assert_eq!(identity(&world), None, "the spec does not name a store");
    let double = world.objects.volumes.get_mut("another-1-1");
    double.expect("it is kept").state = VolumeState::Retired;
    world.run();
    let after = identity(&world).expect("it is adopted");
    assert_eq!(after.cluster_id, before.cluster_id);
    assert!((1..=3).all(|number| world.serves(m(number))));
    assert_eq!(world.waits(), Vec::<String>::new());
}

/// The rewrite of the first survivor may fail, so the others are still needed.
#[test]
fn other_survivors_keep_their_volumes_until_the_first_is_rewritten() {
    let mut world = without_quorum(5, &[m(1), m(2)]);
    wait_for_offer(&mut world);
    world.acknowledge();
    let all = (1..=5).map(m).collect();
    world.edit(|cluster| cluster.spec.recovery.accept_unconfirmed = all);
    for _ in 0..40 {
        world.step();
        let is_rewritten = world
            .disks
            .values()
            .any(|disk| disk.member.is_some_and(|member| member.incarnation() == 2));
        let second = world.objects.volume_of(m(2)).expect("it stays").state;
        if is_rewritten {
            world.run();
            let second = world.objects.volume_of(m(2)).expect("it stays").state;
            assert_eq!(second, VolumeState::Retired);
            return;
        }
        assert_eq!(second, VolumeState::Formatted);
    }
    panic!("it is never rewritten: {:#?}", world.waits());
}

/// Loses the quorum at every moment of every change, and recovers from the remaining member.
#[test]
#[ignore = "slow"]
fn quorum_loss_during_any_change_ends_in_a_complete_store() {
    let changes: [fn(&mut World); 4] = [
        |world| world.edit(|cluster| cluster.spec.replicas = 5),
        |world| world.edit(|cluster| cluster.spec.replicas = 1),
        |world| world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into())),
        |world| {
            world.lose_volume(m(2));
            world.run();
            world.tick(600);
        },
    ];
    let mut recovered = 0;
    for (number, change) in changes.into_iter().enumerate() {
        for reconciles in 0..20 {
            let mut world = World::settled_with(3);
            change(&mut world);
            for _ in 0..reconciles {
                world.step();
            }
            let size = world.cluster.as_ref().map(|cluster| cluster.spec.replicas);
            let config = world.raft.config.clone().expect("it is there");
            let all: Vec<MemberId> = config.voters.iter().copied().collect();
            for member in &all[..all.len() / 2 + 1] {
                if world.objects.volume_of(*member).is_some() && all.len() > 1 {
                    world.lose_volume(*member);
                }
            }
            wait_for_offer(&mut world);
            world.acknowledge();
            world.run();
            for _ in 0..3 {
                world.run_after(3_700);
            }
            let at = format!("change {number} after {reconciles} passes");
            let voters = world.raft.config.clone().expect("it is there").voters;
            assert_eq!(i32::try_from(voters.len()).ok(), size, "{at}");
            assert!(voters.iter().all(|voter| world.serves(*voter)), "{at}");
            assert_eq!(operation(&world), None, "{at}: {:#?}", world.waits());
            let in_use = world.objects.volumes.values();
            let in_use = in_use.filter(|volume| volume.state != VolumeState::Retired);
            assert_eq!(in_use.count(), voters.len(), "{at}");
            recovered += u32::from(voters.iter().all(|voter| voter.incarnation() == 2));
        }
    }
    assert!(recovered > 40, "only {recovered} had lost quorum");
}
