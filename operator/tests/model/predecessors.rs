//! Tests `whenRecreated` and BackupConflict. The world itself fails a bootstrap beside a predecessor, and `crash_plans`
//! runs a recovery with every fault at every effect.

use crds::ConditionType::{BackupConflict, Progressing, Quorate, Ready, Stalled};
use operator::actions::{Action, BackupAction, MemberAction};
use operator::world::standby::Blocker;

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
fn by_default_a_store_starts_empty_and_reports_the_conflict() {
    let mut world = World::new();
    world.create(3, Default::default(), Default::default());
    world.edit(|it| it.spec.image = Some("budgeted:1".into()));
    world.back_up(|_| {});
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
    world.run_after(2 * 86_400);
    assert_eq!(searches(&world), 3);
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
}
