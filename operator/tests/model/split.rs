//! Tests both stores of a split: the standby that takes over some namespaces, and the primary that keeps the others.

use crds::restore::RestorePhase;
use crds::split::SplitPhase::{Draining, Moved};
use crds::standby::Promote;
use crds::{ConditionType, MemberId, TaskStoreClusterStatus};
use operator::plugin;
use operator::status::transitions;
use operator::world::standby::Blocker;
use operator::world::{InPlaceRestore, Restore, RestoreProgress};

use crate::standby::{
    assert_promoted, condition, only_member, primary, restore_status, takeover_ready,
};
use crate::world::World;
use crate::world::text;

fn conditions(world: &World) -> Vec<String> {
    let all = ConditionType::ALL.iter();
    all.map(|kind| format!("{kind} {}", condition(world, *kind)))
        .collect()
}

/// Runs the operator, and returns the Events about the status.
fn events(world: &mut World) -> Vec<String> {
    let before = world.status();
    world.run();
    let all = transitions::between(&before, &world.status(), text::NAMES).into_iter();
    all.map(|it| format!("{}: {}", it.reason, it.message))
        .collect()
}

fn after_split() -> World {
    let mut world = primary();
    world.split(Moved);
    world.run();
    world
}

fn from_own_log(restore: &mut InPlaceRestore) {
    let request = restore.request.as_mut().unwrap();
    request.source.lineage = restore.identity.clone();
    request.upto.index = Some(7);
}

#[test]
fn the_new_store_takes_over_the_requested_namespaces() {
    let mut world = World::new();
    world.create_split(Promote::Never);
    world.run();
    let arguments = world.arguments_of(only_member(&world)).join(" ");
    let namespaces = r#""namespaces":["billing","eu-*"]"#;
    assert!(arguments.contains(namespaces), "{arguments}");
    assert_eq!(takeover_ready(&world), "True Following");
    assert_eq!(world.status().namespaces, None);

    // The namespaces come from the copy in status if the TaskStoreRestore is gone.
    world.objects.restore = None;
    world.lose_volume(only_member(&world));
    world.run();
    let arguments = world.arguments_of(only_member(&world)).join(" ");
    assert!(arguments.contains(namespaces), "{arguments}");

    world.promote(Promote::Switchover);
    world.run();
    assert_promoted(&world);
    let status = world.status();
    let owned = status.namespaces.unwrap().owned;
    assert_eq!(owned, ["billing", "eu-*"]);
    assert_eq!(status.restored.unwrap().namespaces, Some(owned));
}

#[test]
fn a_standby_of_the_whole_store_names_no_namespaces() {
    let mut world = World::new();
    world.create_standby(Promote::Never);
    world.run();
    let arguments = world.arguments_of(only_member(&world)).join(" ");
    assert!(!arguments.contains("namespaces"), "{arguments}");
}

#[test]
fn a_pattern_that_matches_nothing_holds_the_split() {
    let mut world = World::new();
    world.takeover.blocker = Some(Blocker::NamespaceNotFound);
    world.create_split(Promote::Switchover);
    world.run();
    let (phase, conditions) = restore_status(&world);
    assert_eq!(phase, RestorePhase::Promoting);
    assert!(conditions.contains(&"TakeoverReady False NamespaceNotFound".to_owned()));
    assert!(world.raft.config.is_none());

    world.takeover.blocker = None;
    world.run();
    assert_promoted(&world);
}

#[test]
fn a_rejected_split_fails_and_keeps_its_reason() {
    use Blocker::{NamespaceDeleted, NamespaceMoved, TooManySplits};
    for blocker in [NamespaceMoved, NamespaceDeleted, TooManySplits] {
        let mut world = World::new();
        world.takeover.blocker = Some(blocker);
        world.create_split(Promote::Switchover);
        let actions = world.run().join("\n");
        assert!(!actions.contains("promote the standby"), "{actions}");
        let (phase, conditions) = restore_status(&world);
        let reason = format!("False {blocker:?}");
        assert_eq!(phase, RestorePhase::Failed);
        assert!(conditions.contains(&format!("TakeoverReady {reason}")));

        world.objects.restore = Some(Restore::Ended);
        world.run();
        assert!(world.objects.pods.is_empty());
        assert_eq!(takeover_ready(&world), reason);
    }
}

#[test]
fn the_old_store_reports_a_split_and_stays_healthy() {
    let mut world = primary();
    let (healthy, pods) = (conditions(&world), world.objects.pods.clone());
    world.split(Draining);
    assert_eq!(
        events(&mut world),
        ["SplitStarted: cluster west is taking over billing, eu-*"]
    );
    assert_eq!(takeover_ready(&world), "True Draining");
    assert_eq!(condition(&world, ConditionType::Ready), "True Serving");

    world.split(Moved);
    assert_eq!(
        events(&mut world),
        ["NamespacesMoved: cluster west has taken over billing, eu-*"]
    );
    assert_eq!(conditions(&world), healthy);
    assert_eq!(world.objects.pods, pods);
    let status = world.status();
    assert_eq!(status.namespaces, world.takeover.ownership);
    assert_eq!((status.successor, status.ready_replicas), (None, 3));

    world.takeover.ownership.as_mut().unwrap().splits[0]
        .undeleted
        .clear();
    assert_eq!(events(&mut world), [""; 0]);
    assert_eq!(world.status().namespaces, world.takeover.ownership);
}

#[test]
fn a_restored_store_does_not_announce_the_splits_of_its_source() {
    let mut world = World::new();
    world.split(Moved);
    world.create_restored(1);
    world.run();
    let restored = world.status();
    assert!(restored.namespaces.is_some());
    let events = transitions::between(&TaskStoreClusterStatus::default(), &restored, text::NAMES);
    assert!(events.iter().all(|it| it.reason != "NamespacesMoved"));
}

#[test]
fn the_permission_is_withdrawn_only_after_the_drain() {
    let mut world = primary();
    world.split(Draining);
    world.back_up(|policy| policy.allow_takeover = false);
    let actions = world.run().join("\n");
    assert!(!actions.contains("stop allowing"), "{actions}");
    world.split(Moved);
    world.run();
    assert_eq!(world.takeover.row, None);
    assert_eq!(takeover_ready(&world), "absent");
    assert_eq!(world.status().namespaces, world.takeover.ownership);
}

#[test]
fn a_leader_that_lacks_a_seal_keeps_checking_the_bucket() {
    let mut world = after_split();
    let moved = world.takeover.ownership.take();
    world.back_up(|policy| policy.allow_takeover = false);
    for _ in ["without the split", "without its seal"] {
        world.run();
        assert_eq!(takeover_ready(&world), "False TakeoverPending");
        assert!(world.takeover.row.is_some());
        assert_eq!(world.status().namespaces, moved);
        world.split(Draining);
    }
    world.split(Moved);
    assert_eq!(events(&mut world), [""; 0]);
    assert_eq!(world.takeover.row, None);
}

#[test]
fn a_split_store_restores_in_place_only_from_its_own_backups() {
    let mut world = after_split();
    world.restore_in_place("foreign", |_| {});
    world.run();
    let foreign = &world.restores[0].status;
    assert_eq!(foreign.phase, RestorePhase::Failed);
    assert!(foreign.message.as_ref().unwrap().contains("own backups"));

    // The backup may predate the split, so the restored store must check the bucket whatever the spec says.
    world.back_up(|policy| policy.allow_takeover = false);
    world.run();
    world.restores.clear();
    world.restore_in_place("own", from_own_log);
    world.restore_response = Some(RestoreProgress::Reading { percent: 10 });
    world.run();
    let arguments = world.arguments_of(MemberId::new(2, 4)).join(" ");
    assert!(arguments.contains("--allow-takeover={"), "{arguments}");
    world.restore_response = None;
    world.run();
    assert_eq!(world.restores[0].status.phase, RestorePhase::Completed);
    assert_eq!(world.status().namespaces, world.takeover.ownership);
}

#[test]
fn a_split_during_an_in_place_restore_of_another_store_fails_the_restore() {
    let mut world = primary();
    world.restore_in_place("foreign", |_| {});
    world.restore_response = Some(RestoreProgress::Reading { percent: 10 });
    world.run();
    world.split(Moved);
    world.run();
    world.restore_response = None;
    world.run();
    assert_eq!(world.restores[0].status.phase, RestorePhase::Failed);
    assert_eq!(world.status().identity.unwrap().incarnation, 1);
}

#[test]
fn the_plugin_shows_where_namespaces_have_moved() {
    let cluster = after_split().cluster.unwrap();
    let offline = Err(anyhow::anyhow!("no leader"));
    let output = plugin::status::render(&cluster, "shop/demo", &offline);
    let expected = "
Namespaces: *, except:
NAMESPACES    PHASE  SUCCESSOR  SEAL INDEX  UNDELETED
billing,eu-*  Moved  west       70          eu-1
";
    assert!(output.contains(expected), "{output}");
}
