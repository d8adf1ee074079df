//! Tests that status names a log entry that crashes the members, and that a recovery can stop before it.

use crds::cluster::VolumePolicy;
use crds::conditions::get;
use crds::standby::Promote;
use crds::{ConditionType, Reason};
use operator::world::{Crash, VolumeState};
use settings::entry_name::EntryName;

use crate::world::{World, m};

fn stalled(world: &World) -> Option<(String, String)> {
    let status = world.status();
    let known = get(&status.conditions, ConditionType::Stalled)?;
    Some((known.reason.clone(), known.message.clone()))
}

#[track_caller]
fn assert_stalled(world: &World, reason: Reason, words: &str) {
    let (said, message) = stalled(world).expect("the cluster is stalled");
    assert!(
        said == reason.as_str() && message.contains(words),
        "{said}: {message}"
    );
}

#[track_caller]
fn assert_serves(world: &World) {
    assert_eq!(stalled(world), None);
    assert_eq!(world.condition(ConditionType::Ready).status, "True");
    assert_eq!(
        (world.status().replay_crash, world.status().ready_replicas),
        (None, 3)
    );
}

fn crashing() -> (World, EntryName) {
    let mut world = World::settled_with(3);
    let entry = world.commit_crashing_entry();
    world.run();
    (world, entry)
}

/// Deletes the cluster, and creates it again from all volumes in use.
fn recreate(world: &mut World, stop_before: Option<&EntryName>) {
    let volumes = world.objects.volumes.values().filter(|it| it.is_in_use());
    let claims = Vec::from_iter(volumes.map(|it| it.name.clone()));
    world.delete_cluster();
    world.run();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims);
    stop(world, stop_before);
}

fn stop(world: &mut World, before: Option<&EntryName>) {
    world.edit(|cluster| cluster.spec.recovery.stop_before = before.map(EntryName::to_string));
    world.run();
}

#[test]
fn two_members_that_crash_on_one_entry_stall_the_store_until_it_gets_a_fix() {
    let (mut world, entry) = crashing();
    let how = format!("[demo-1-1, demo-1-2, demo-1-3], and spec.recovery.stopBefore to {entry}");
    assert_stalled(&world, Reason::ReplayCrashes, &how);
    let before = world.status();
    world.restart_crashed();
    world.run();
    assert_eq!(world.status(), before, "further crashes cause no writes");
    world.edit(|cluster| cluster.spec.image = Some("fixed:1".into()));
    world.run();
    assert_serves(&world);
}

#[test]
fn a_single_member_has_to_crash_twice_even_if_the_operator_restarts() {
    let mut world = World::settled_with(1);
    let entry = world.commit_crashing_entry();
    world.run();
    assert_eq!(stalled(&world), None);
    world.replace_operator();
    world.restart_crashed();
    world.run();
    assert_stalled(&world, Reason::ReplayCrashes, &entry.to_string());
}

#[test]
fn crashes_on_different_entries_or_beside_a_leader_stall_nothing() {
    for (size, indexes) in [(3, [1, 2]), (5, [1, 1])] {
        let mut world = World::settled_with(size);
        let entry = world.commit_crashing_entry();
        world
            .disks
            .values_mut()
            .for_each(|disk| disk.crashes_on = None);
        for (number, index) in (1..).zip(indexes) {
            let volume = world.objects.volume_of(m(number)).unwrap().uid.clone();
            let entry = EntryName {
                index,
                ..entry.clone()
            };
            world.disks.get_mut(&volume).unwrap().crashes_on = Some(entry);
        }
        world.run();
        assert!(world.status().replay_crash.is_some());
        assert_eq!(world.status().leader.is_some(), size == 5);
        assert_eq!(stalled(&world), None);
    }
}

#[test]
fn crashes_of_members_that_have_caught_up_do_not_explain_a_later_outage() {
    let (mut world, entry) = crashing();
    world.edit(|cluster| cluster.spec.image = Some("fixed:1".into()));
    world.run();
    let is_named = |it: &Crash| it.entry == entry;
    assert!(
        world
            .objects
            .pods
            .values()
            .all(|pod| pod.crashes.iter().any(is_named))
    );
    world.edit(|cluster| cluster.spec.fenced = vec![m(3)]);
    world.run();
    world.lose_volume(m(1));
    world.lose_volume(m(2));
    world.run();
    assert_eq!(
        (world.status().leader, world.status().replay_crash),
        (None, None)
    );
}

#[test]
fn a_recovery_stops_before_the_entry_and_can_be_repeated_for_a_later_one() {
    let mut world = World::settled_with(3);
    for incarnation in [2, 3] {
        let entry = world.commit_crashing_entry();
        world.run();
        recreate(&mut world, Some(&entry));
        assert_serves(&world);
        assert_eq!(world.status().identity.unwrap().incarnation, incarnation);
    }
}

#[test]
fn a_name_left_in_the_manifest_does_not_cut_the_recovered_store() {
    let (mut world, entry) = crashing();
    recreate(&mut world, Some(&entry));
    let (spec, voters) = (world.cluster.clone().unwrap().spec, world.voters());
    world.delete_cluster();
    world.run();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec = spec);
    world.run();
    assert_serves(&world);
    assert_eq!(world.voters(), voters);
}

#[test]
fn a_running_store_ignores_the_field_and_warns_of_it() {
    let (mut world, entry) = crashing();
    world.edit(|cluster| cluster.spec.image = Some("fixed:1".into()));
    world.run();
    world.done.clear();
    world.edit(|cluster| cluster.spec.recovery.from_claims = vec!["demo-1-1".into()]);
    stop(&mut world, Some(&entry));
    assert_eq!(world.done, []);
    let message = world.condition(ConditionType::Progressing).message;
    assert!(
        message.contains("remove spec.recovery.stopBefore"),
        "{message}"
    );
}

#[test]
fn a_recovery_that_crashes_on_the_entry_takes_the_field_without_starting_over() {
    let (mut world, entry) = crashing();
    recreate(&mut world, None);
    world.restart_crashed();
    world.run();
    let how = format!(": set spec.recovery.stopBefore to {entry}");
    assert_stalled(&world, Reason::ReplayCrashes, &how);
    stop(&mut world, Some(&entry));
    assert_serves(&world);
}

#[test]
fn an_entry_of_another_store_or_incarnation_is_rejected() {
    let (world, entry) = crashing();
    let others = [
        EntryName {
            cluster_id: "another".into(),
            ..entry.clone()
        },
        EntryName {
            incarnation: 2,
            ..entry.clone()
        },
    ];
    for other in others {
        let mut world = world.clone();
        recreate(&mut world, Some(&other));
        let words = format!("belong to cluster {}, incarnation 1", entry.cluster_id);
        assert_stalled(&world, Reason::StopBeforeRejected, &words);
        assert_eq!(world.status().identity, None);
        stop(&mut world, Some(&entry));
        assert_serves(&world);
    }
}

#[test]
fn without_an_earlier_checkpoint_the_other_volumes_can_be_tried() {
    let (mut world, entry) = crashing();
    let first = world.objects.volumes["demo-1-1"].uid.clone();
    world.disks.get_mut(&first).unwrap().checkpoint_index = entry.index;
    recreate(&mut world, Some(&entry));
    let words =
        format!("PVC demo-1-1: cannot stop before entry {entry}: no checkpoint precedes it");
    assert_stalled(&world, Reason::StopBeforeRejected, &words);
    let source = world.objects.volumes["demo-1-1"].member;
    world.label_volume(source, VolumeState::Retired);
    world.disks.get_mut(&first).unwrap().is_off = true;
    recreate(&mut world, Some(&entry));
    assert_serves(&world);
}

#[test]
fn a_slow_entry_is_named_and_a_fix_reaches_the_members_that_it_blocks() {
    let mut world = World::settled_with(3);
    let entry = world.commit_crashing_entry();
    world
        .disks
        .values_mut()
        .for_each(|it| it.is_entry_slow = true);
    world.done.clear();
    world.run();
    let ready = world.condition(ConditionType::Ready);
    assert_eq!(ready.reason, Reason::SlowEntry.as_str());
    let words = format!("log entry {entry} is still being applied by demo-1-1");
    assert!(ready.message.starts_with(&words), "{}", ready.message);
    world
        .done
        .retain(|it| matches!(it, operator::actions::Action::Pod(_)));
    assert_eq!((stalled(&world), &world.done[..]), (None, &[][..]));

    world.edit(|cluster| cluster.spec.image = Some("fixed:1".into()));
    world.run();
    assert_serves(&world);
}

#[test]
fn a_standby_that_keeps_crashing_on_an_entry_is_stalled_until_it_gets_a_fix() {
    let mut world = World::new();
    world.create_standby(Promote::Never);
    world.run();
    let entry: EntryName = "primary/1/4711".parse().unwrap();
    world
        .disks
        .values_mut()
        .for_each(|it| it.crashes_on = Some(entry.clone()));
    world.run();
    assert_eq!(stalled(&world), None);
    world.restart_crashed();
    world.run();
    assert_stalled(&world, Reason::ReplayCrashes, "on log entry primary/1/4711");
    assert_stalled(&world, Reason::ReplayCrashes, "upto.index set to 4710");

    world.edit(|cluster| cluster.spec.image = Some("fixed:1".into()));
    world.run();
    assert_eq!(stalled(&world), None);
}
