//! Tests `whenRecreated` and BackupConflict. The world itself fails a bootstrap beside a predecessor, and `crash_plans`
//! runs a recovery with every fault at every effect.

use crds::ConditionType::{BackupConflict, Degraded, Progressing, Quorate, Ready, Stalled};
use crds::predecessor::WhenRecreated;
use operator::actions::{Action, BackupAction, MemberAction};
use operator::world::VolumeState;
use operator::world::standby::Blocker;

use crate::health::says;
use crate::standby::{assert_promoted, condition};
use crate::world::World;

/// Runs a new cluster, and checks that a crash or a lost status after any reconcile gives the same conditions.
fn outcome(predecessors: &[&str], prepare: impl Fn(&mut World)) -> World {
    let mut world = World::new();
    world.create_recovering(predecessors);
    prepare(&mut world);
    let mut settled = world.clone();
    settled.run();
    for step in 0..25 {
        world.step();
        for loses_status in [false, true] {
            let mut world = world.clone();
            world.replace_operator();
            // Initialized stores have their own tests of a lost status.
            if loses_status && world.disks.values().all(|disk| !disk.stamped) {
                world.write_status(Default::default());
            }
            world.run();
            for kind in [Ready, Progressing] {
                assert_eq!(
                    condition(&world, kind),
                    condition(&settled, kind),
                    "step {step}, {loses_status}: {:?}",
                    world.waits()
                );
            }
        }
    }
    settled
}

fn recovered_from(world: &World) -> Option<String> {
    assert_promoted(world);
    world.status().predecessor.map(|it| it.cluster_id)
}

fn searches(world: &World) -> usize {
    let is_search =
        |action: &&Action| matches!(action, Action::Backup(BackupAction::FindPredecessors(_)));
    world.done.iter().filter(is_search).count()
}

#[test]
fn a_recovery_says_what_it_waits_for_and_that_members_are_missing() {
    let mut world = World::new();
    world.create_recovering(&["lost"]);
    world.edit(|cluster| cluster.spec.replicas = 3);
    let mut messages = String::new();
    for _ in 0..60 {
        world.step();
        for kind in [Ready, Progressing, Degraded] {
            messages += &(says(&world, kind) + "\n");
        }
    }
    for expected in [
        "False NotInitialized: the store is recovering cluster lost from the bucket",
        "which must write nothing for two minutes, until 2026-11-18T11:08:40Z at the earliest",
        "True SingleReplica: only 1 of 3 members votes so far",
    ] {
        assert!(messages.contains(expected), "{expected}: {messages}");
    }
}

#[test]
#[ignore = "slow"]
fn a_store_starts_empty_only_without_a_predecessor() {
    assert_eq!(recovered_from(&outcome(&[], |_| {})), None);
    let world = outcome(&["lost"], |_| {});
    assert_eq!(recovered_from(&world).unwrap(), "lost");
    assert!(world.status().restored.is_some());
    assert_eq!(
        world.objects.volumes.len(),
        3,
        "the search leaves no volume behind"
    );
    let ignore =
        |world: &mut World| world.back_up(|it| it.ignore_predecessors = vec!["lost".into()]);
    assert_eq!(recovered_from(&outcome(&["lost"], ignore)), None);
}

#[test]
fn retained_volumes_and_a_restore_take_precedence() {
    let mut adopted = outcome(&[], |_| {});
    let id = adopted.uid();
    adopted.bucket.predecessors = vec![id.clone()];
    adopted.recreate();
    adopted.run();
    assert_eq!(recovered_from(&adopted), None);
    assert_eq!(adopted.status().identity.unwrap().cluster_id, id);

    let mut restored = World::new();
    restored.create_restored(3);
    restored.edit(|it| it.spec.backup = adopted.cluster.unwrap().spec.backup);
    restored.bucket.predecessors = vec![id];
    restored.run();
    assert_eq!(recovered_from(&restored), None);
}

/// A store with `whenRecreated: Restore` that is in its bucket, and its cluster id.
fn backed_up() -> (World, String) {
    let mut world = World::new();
    world.create_recovering(&[]);
    world.run();
    let id = world.uid();
    (world, id)
}

fn retire_all(world: &mut World) {
    for member in Vec::from_iter(world.objects.volumes.values().map(|it| it.member)) {
        world.label_volume(member, VolumeState::Retired);
    }
}

/// As Velero restores PVCs without their data.
fn restore_blank_volumes(world: &mut World, predecessors: &[&str]) {
    world.come_back(true);
    world
        .disks
        .values_mut()
        .for_each(|disk| *disk = Default::default());
    world.raft = Default::default();
    world.create_recovering(predecessors);
}

#[test]
fn blank_volumes_with_the_labels_of_a_store_are_replaced_by_its_recovery() {
    let (mut world, lost) = backed_up();
    restore_blank_volumes(&mut world, &[&lost]);
    for _ in 0..25 {
        world.step();
        let mut world = world.clone();
        world.replace_operator();
        world.run();
        assert_eq!(recovered_from(&world).as_ref(), Some(&lost));
        assert_eq!(world.status().identity.unwrap().cluster_id, world.uid());
    }
}

#[test]
fn blank_volumes_never_start_an_empty_store_unasked() {
    for when_recreated in [
        WhenRecreated::Wait,
        WhenRecreated::Restore,
        WhenRecreated::StartEmpty,
    ] {
        let (mut world, _) = backed_up();
        restore_blank_volumes(&mut world, &[]);
        world.back_up(|it| it.when_recreated = when_recreated);
        world.run();
        assert_eq!(condition(&world, Stalled), "True AdoptionBlocked");
        retire_all(&mut world);
        world.run();
        assert_eq!(recovered_from(&world), None);
        assert_eq!(world.status().identity.unwrap().cluster_id, world.uid());
    }
}

#[test]
fn the_volumes_of_a_replaced_store_are_not_adopted() {
    let (mut world, _) = backed_up();
    world.bucket.predecessors = vec!["later".into()];
    world.recreate();
    world.run();
    assert_eq!(condition(&world, Stalled), "True AdoptionBlocked");
    let message = world.condition(Stalled).message;
    assert!(
        message.contains("later") && message.contains("fromClaims"),
        "{message}"
    );
    retire_all(&mut world);
    world.raft = Default::default();
    world.run();
    assert_eq!(recovered_from(&world).unwrap(), "later");
}

#[test]
fn an_unavailable_bucket_or_backup_delays_the_start_and_is_no_quorum_loss() {
    let mut worlds = vec![(
        outcome(&["lost"], |it| it.bucket.is_down = true),
        "True SearchingBucket",
    )];
    for (blocker, reason) in [
        (Blocker::Unreadable, "True LogUnreadable"),
        (Blocker::MemberTooOld, "True MemberTooOld"),
    ] {
        worlds.push((
            outcome(&["lost"], |it| it.takeover.blocker = Some(blocker)),
            reason,
        ));
    }
    for (mut world, reason) in worlds {
        world.run_after(86_400);
        assert_eq!(condition(&world, Progressing), reason);
        assert_eq!(condition(&world, Quorate), "False NotInitialized");
        (world.bucket.is_down, world.takeover.blocker) = (false, None);
        world.run_after(10);
        assert_eq!(recovered_from(&world).unwrap(), "lost");
    }
}

#[test]
fn the_user_chooses_between_several_predecessors() {
    let mut world = outcome(&["empty", "real"], |_| {});
    assert_eq!(condition(&world, Stalled), "True PredecessorAmbiguous");
    assert!(
        world
            .condition(Stalled)
            .message
            .contains("real (last write at 2026-")
    );
    world.back_up(|policy| policy.ignore_predecessors = vec!["empty".into()]);
    world.run();
    assert_eq!(recovered_from(&world).unwrap(), "real");
}

#[test]
fn a_live_predecessor_stops_the_cluster_until_it_is_recreated() {
    let mut world = outcome(&["live"], |it| {
        it.takeover.blocker = Some(Blocker::PrimaryAlive)
    });
    world.takeover.blocker = None;
    world.done.clear();
    world.replace_operator();
    world.run_after(86_400);
    assert_eq!(condition(&world, Stalled), "True PredecessorAlive");
    assert!(
        !world
            .done
            .iter()
            .any(|it| matches!(it, Action::Member(MemberAction::Recover(_))))
    );
    world.recreate();
    world.run();
    assert_eq!(recovered_from(&world).unwrap(), "live");
}

#[test]
fn a_store_never_recovers_itself_or_one_that_has_a_successor() {
    let world = outcome(&["sealed"], |it| {
        it.takeover.blocker = Some(Blocker::AnotherSuccessor)
    });
    assert_eq!(condition(&world, Stalled), "True AnotherSuccessor");
    let world = outcome(&[], |it| it.bucket.predecessors = vec![it.uid()]);
    assert_eq!(condition(&world, Stalled), "True AdoptionBlocked");
}

#[test]
fn by_default_a_store_beside_a_predecessor_waits_for_a_choice() {
    let by_default = |world: &mut World| world.back_up(|it| it.when_recreated = Default::default());
    assert_eq!(recovered_from(&outcome(&[], by_default)), None);
    let mut world = outcome(&["lost"], by_default);
    world.run_after(86_400);
    assert_eq!(condition(&world, Stalled), "True PredecessorFound");
    assert_eq!(condition(&world, Ready), "False NotInitialized");

    let mut empty = world.clone();
    empty.back_up(|it| it.ignore_predecessors = vec!["lost".into()]);
    empty.run();
    assert_eq!(recovered_from(&empty), None);
    world.back_up(|it| it.when_recreated = WhenRecreated::Restore);
    world.run();
    assert_eq!(recovered_from(&world).unwrap(), "lost");
}

#[test]
fn a_store_that_starts_empty_reports_the_conflict() {
    let mut world = World::new();
    world.create(3, Default::default(), Default::default());
    world.back_up(|it| it.when_recreated = WhenRecreated::StartEmpty);
    (world.bucket.predecessors, world.bucket.is_down) = (vec!["lost".into()], true);
    world.run();
    assert_eq!(recovered_from(&world), None);
    world.bucket.is_down = false;
    world.run_after(60);
    assert_eq!(condition(&world, BackupConflict), "True PredecessorFound");
    world.replace_operator();
    world.run_after(3_600);
    assert_eq!(searches(&world), 1);
    world.run_after(86_400);
    assert_eq!(searches(&world), 2);

    world.back_up(|policy| policy.ignore_predecessors = vec!["lost".into()]);
    world.run();
    assert_eq!(condition(&world, BackupConflict), "absent");
    assert_eq!(searches(&world), 3);
    // The search also renews the store's record.
    world.run_after(86_400);
    assert_eq!(searches(&world), 4);
}

#[test]
fn a_store_that_was_recovered_elsewhere_reports_it() {
    let mut world = outcome(&[], |_| {});
    let reply = &mut world
        .objects
        .backups
        .requests
        .shipping
        .as_mut()
        .unwrap()
        .reply;
    let operator::world::backups::Reply::Received(shipping) = reply else {
        panic!("{reply:?}")
    };
    shipping.successor = Some("west".into());
    world.reconcile();
    assert_eq!(condition(&world, BackupConflict), "True Superseded");

    world.bucket.is_down = true;
    world.replace_operator();
    world.run_after(60);
    assert_eq!(condition(&world, Ready), "True Serving");
    assert_eq!(condition(&world, Stalled), "True Superseded");
}
