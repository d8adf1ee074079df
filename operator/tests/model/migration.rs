//! Tests migrations to another storage class and to other nodes, and what status says while a change waits.

use crds::cluster::{Spread, VolumePolicy};
use crds::{ConditionType, MemberId};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::actions::{Action, MemberAction, PodAction, VolumeAction};
use operator::world::{Lifecycle, PodProblem, VolumeState};

use crate::world::nodes::{DEFAULT_CLASS, MISSING_CLASS};
use crate::world::{World, m};

/// Sets the storage class or the node pool.
type Setter = fn(&mut World, Option<&str>);

/// Each way to migrate, with a value that works.
const MIGRATIONS: [(Setter, &str); 2] = [(World::set_class, "fast"), (World::set_pool, "green")];

/// Returns a settled store on the default class and the blue pool.
fn store(size: i32) -> World {
    let mut world = World::new();
    world.create(size, VolumePolicy::Retain, VolumePolicy::Retain);
    world.set_pool(Some("blue"));
    world.run();
    world.done.clear();
    world
}

#[track_caller]
fn assert_says(world: &World, kind: ConditionType, words: &str) {
    let found = world.condition(kind);
    let said = format!("{}: {}", found.reason, found.message);
    assert!(said.contains(words), "{said}");
}

#[track_caller]
fn assert_progress(world: &World, words: &str) {
    assert_says(world, ConditionType::Progressing, words);
}

fn count(world: &World, is_counted: fn(&Action) -> bool) -> usize {
    world.done.iter().filter(|it| is_counted(it)).count()
}

fn restarts(world: &World) -> usize {
    count(world, |it| matches!(it, Action::Pod(PodAction::Renew(..))))
}

/// Runs one turn and one reconcile. Returns false once nothing happens any more.
fn step(world: &mut World) -> bool {
    let has_moved = world.turn();
    let seen = world.look().expect("there is a cluster");
    let is_triggered = world.is_triggered(&seen);
    world.reconcile_once(&seen, usize::MAX);
    has_moved || is_triggered
}

/// Runs the operator, and checks after every reconcile that at least `size` voters serve.
fn run_without_downtime(world: &mut World, size: i32) {
    for _ in 0..200 {
        if !step(world) {
            return;
        }
        let is_up = |voter: &MemberId| world.serves(*voter) && world.objects.is_ready(*voter);
        let up = world.voters().into_iter().filter(is_up).count();
        assert!(up >= size as usize, "{:#?}", world.summary());
    }
    panic!("nothing settles: {:#?}", world.waits());
}

#[track_caller]
fn assert_migrated(world: &World, size: i32) {
    assert_progress(world, "Settled");
    assert_eq!(
        [world.voters().len(), world.objects.pods.len()],
        [size as usize; 2]
    );
    assert!(world.voters().iter().all(|it| !world.is_misplaced(*it)));
}

#[test]
fn members_are_replaced_while_all_voters_serve() {
    for size in [1, 3, 5] {
        for (set, target) in MIGRATIONS {
            let mut world = store(size);
            set(&mut world, Some(target));
            run_without_downtime(&mut world, size);
            assert_migrated(&world, size);
            let transfers = count(&world, |it| {
                matches!(it, Action::Member(MemberAction::TransferLeader(..)))
            });
            assert_eq!((restarts(&world), transfers), (0, 1), "{size} to {target}");
            assert_eq!(world.objects.budget.is_some(), size > 1);
            assert!(
                world.replacements.is_empty(),
                "the hourly limit is for lost members"
            );
        }
    }
}

#[test]
fn old_volumes_follow_the_retention_policy() {
    for (policy, kept) in [(VolumePolicy::Retain, 3), (VolumePolicy::Delete, 0)] {
        let mut world = store(3);
        world.edit(|cluster| cluster.spec.storage.when_scaled = policy);
        world.set_class(Some("fast"));
        world.run();
        let volumes = world.objects.volumes.values();
        let retired = volumes.filter(|it| it.state == VolumeState::Retired);
        assert_eq!(
            (retired.count(), world.objects.volumes.len()),
            (kept, kept + 3)
        );
    }
}

#[test]
fn a_typo_keeps_the_store_serving_and_can_be_reverted_or_corrected() {
    let typos = [
        (None, "no 10Gi volume is available from storage class typo"),
        (Some("blue"), "didn't match Pod's node affinity/selector"),
    ];
    for size in [1, 3] {
        for ((set, target), (before, cause)) in MIGRATIONS.into_iter().zip(typos) {
            let mut world = store(size);
            let founders = world.voters();
            set(&mut world, Some("typo"));
            world.run();
            assert_progress(&world, cause);
            world.tick(86_400);
            run_without_downtime(&mut world, size);
            assert_progress(&world, cause);
            assert_says(&world, ConditionType::Ready, "Serving");

            let mut reverted = world.clone();
            set(&mut reverted, before);
            run_without_downtime(&mut reverted, size);
            assert_migrated(&reverted, size);
            assert_eq!(reverted.voters(), founders);
            assert_eq!(reverted.objects.volumes.len(), size as usize);
            let status = reverted.cluster.and_then(|it| it.status).expect("a status");
            assert_eq!(status.spread_failed_at, None, "rebalancing is not paused");

            set(&mut world, Some(target));
            run_without_downtime(&mut world, size);
            assert_migrated(&world, size);
        }
    }
}

#[test]
fn a_migration_can_be_reverted_at_any_point() {
    for (size, set, before, target) in [
        (1, World::set_class as Setter, DEFAULT_CLASS, "fast"),
        (3, World::set_pool, "blue", "green"),
    ] {
        let mut migrating = store(size);
        let founders = migrating.voters();
        set(&mut migrating, Some(target));
        while founders
            .iter()
            .all(|it| migrating.objects.pod_of(*it).is_some())
        {
            assert!(step(&mut migrating), "the first member is never removed");
            let mut world = migrating.clone();
            set(&mut world, Some(before));
            world.run();
            assert_migrated(&world, size);
        }
    }
}

#[test]
fn the_class_can_change_at_any_point_of_the_bootstrap() {
    let mut starting = World::new();
    starting.create(1, VolumePolicy::Retain, VolumePolicy::Retain);
    while step(&mut starting) {
        let mut world = starting.clone();
        world.set_class(Some("fast"));
        world.run();
        assert_migrated(&world, 1);
    }
}

#[test]
fn members_that_already_match_are_not_replaced() {
    let mut world = World::settled_with(3);
    for class in [Some(DEFAULT_CLASS), None] {
        world.set_class(class);
        world.run();
        assert_eq!(world.voters(), [1, 2, 3].map(m));
    }
    // Only m3 is in the green pool, and gets the selector by a restart.
    world.set_pool(Some("green"));
    world.run();
    assert_migrated(&world, 3);
    assert_eq!(
        (world.voters(), restarts(&world)),
        ([3, 4, 5].map(m).into(), 1)
    );
}

#[test]
fn a_class_that_admission_rewrites_is_not_migrated_again() {
    let mut world = store(3);
    world.set_class(Some("fast"));
    world.run();
    let migrated = world.voters();
    for volume in world.objects.volumes.values_mut() {
        volume.class = Some("mandated".into());
    }
    world.run();
    assert_eq!(world.voters(), migrated);
}

#[test]
fn without_node_labels_only_a_stricter_selector_migrates() {
    let mut world = store(3);
    world.may_watch_nodes = false;
    world.set_pool(Some("green"));
    run_without_downtime(&mut world, 3);
    assert_migrated(&world, 3);
    world.set_pool(None);
    world.run();
    assert_eq!(
        (world.voters(), restarts(&world)),
        ([4, 5, 6].map(m).into(), 3)
    );
}

#[test]
fn required_spread_needs_no_spare_node() {
    let mut world = World::new();
    world.has_affinity = true;
    world.cordoned.push("n4".into());
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec.scheduling.spread = Spread::Required);
    world.run();
    world.set_class(Some("fast"));
    world.run();
    assert_migrated(&world, 3);
}

#[test]
fn volumes_that_cannot_expand_grow_by_migration() {
    let mut world = store(3);
    world.has_fixed_volumes = true;
    world.edit(|cluster| cluster.spec.storage.size = Quantity("20Gi".into()));
    world.set_class(Some("fast"));
    world.run();
    assert_migrated(&world, 3);
    assert_eq!(
        count(&world, |it| matches!(
            it,
            Action::Volume(VolumeAction::Expand(..))
        )),
        0
    );
}

#[test]
fn a_member_that_lost_its_pod_is_migrated_without_delay() {
    let mut world = store(3);
    world.set_pool(Some("green"));
    world.pod_mut(m(3)).lifecycle = Lifecycle::Deleting;
    world.run();
    assert_migrated(&world, 3);
}

#[test]
fn a_store_that_cannot_return_to_its_nodes_says_how_to_bring_it_back() {
    let mut world = store(3);
    world.edit(|cluster| cluster.spec.hibernated = true);
    world.run();
    world.set_pool(Some("green"));
    world.edit(|cluster| cluster.spec.hibernated = false);
    world.run();
    assert_says(&world, ConditionType::Degraded, "revert the node selector");
    for pool in ["blue", "green"] {
        world.set_pool(Some(pool));
        world.run();
        assert_migrated(&world, 3);
    }
}

#[test]
fn a_migration_waits_for_lost_and_fenced_voters() {
    let mut lost = store(3);
    lost.lose_volume(m(3));
    lost.run();
    let mut fenced = store(3);
    fenced.edit(|cluster| cluster.spec.fenced = vec![m(3)]);
    for mut world in [lost, fenced] {
        world.set_class(Some("fast"));
        world.run();
        assert_progress(&world, "once no voter is lost or fenced");
        world.edit(|cluster| cluster.spec.fenced.clear());
        world.run_after(300);
        assert_migrated(&world, 3);
    }
}

#[test]
fn a_scale_out_recovers_from_a_mistyped_class() {
    let mut world = store(3);
    world.set_class(Some(MISSING_CLASS));
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.run();
    assert_progress(&world, "queued behind this scale-out: migrating");
    world.set_class(None);
    world.run();
    assert_migrated(&world, 5);
}

#[test]
fn changes_behind_a_stuck_operation_are_reported() {
    let mut world = store(3);
    world.edit(|cluster| cluster.spec.image = Some("bad:1".into()));
    world.run();
    world.edit(|cluster| (cluster.spec.replicas, cluster.spec.hibernated) = (5, true));
    world.run();
    assert_progress(
        &world,
        "queued behind this rolling update: scaling to 5, hibernation",
    );

    let mut world = store(3);
    world.set_class(Some(MISSING_CLASS));
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    world.run();
    assert_progress(&world, "queued behind this migration: updating");
}

#[test]
fn a_rolling_update_replaces_a_member_that_cannot_return_to_its_volume() {
    let mut world = World::settled_with(3);
    world.cordoned.push("n2".into());
    world.edit(|cluster| cluster.spec.scheduling.priority_class_name = Some("high".into()));
    world.run();
    world.run_after(300);
    assert_migrated(&world, 3);
    assert_eq!(world.voters(), [1, 3, 4].map(m));
}

#[test]
fn degraded_names_the_real_cause() {
    // Two voters share a node, but nobody drains it.
    let mut world = store(3);
    let cpu = ("cpu".to_owned(), Quantity("1000".into()));
    world.edit(|cluster| cluster.spec.resources.requests.extend([cpu]));
    world.pod_mut(m(3)).lifecycle = Lifecycle::Deleting;
    world.run();
    assert_says(&world, ConditionType::Degraded, "Insufficient cpu");

    let mut world = store(3);
    world.pod_mut(m(2)).problem = Some(PodProblem::Container("OOMKilled".into()));
    world.run();
    assert_says(&world, ConditionType::Degraded, "is not running: OOMKilled");
}
