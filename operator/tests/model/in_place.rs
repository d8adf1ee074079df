//! Tests in-place restores, deleting the restore, losing the status or recreating the cluster at every step.

use crate::world::{World, m};
use crds::cluster::VolumePolicy;
use crds::restore::RestorePhase;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::world::{InPlaceRestore, VolumeState};

/// More reconciles than a restore takes.
const RECONCILES: usize = 45;

fn restoring_in_place(reconciles: usize) -> World {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Delete);
    world.run();
    world.back_up(|policy| policy.log_shipping = false);
    world.run();
    world.restore_in_place("noon", |_| {});
    for _ in 0..reconciles {
        world.step();
    }
    world
}

fn phase(world: &World) -> RestorePhase {
    world.restores[0].status.phase
}

/// Returns the names of all volumes that belong to no voter.
fn others(world: &World) -> Vec<String> {
    let voters = world.voters();
    let volumes = world.objects.volumes.values();
    let others = volumes.filter(|volume| !voters.contains(&volume.member));
    others.map(|volume| volume.name.clone()).collect()
}

fn is_whole(world: &World, at: &str) {
    let voters = world.voters();
    assert_eq!(voters.len(), 3, "{at}: {:#?}", world.waits());
    assert!(voters.iter().all(|voter| world.serves(*voter)), "{at}");
    assert_eq!(world.status().operation, None, "{at}");
}

fn is_restored(world: &World) -> bool {
    world.voters().iter().all(|voter| voter.incarnation() == 5)
}

#[test]
#[ignore = "slow"]
fn a_restore_deleted_before_the_cutover_leaves_the_store_unchanged() {
    let (mut taken_back, mut seen_through) = (0, 0);
    for reconciles in 0..RECONCILES {
        let at = format!("after {reconciles} passes");
        let mut world = restoring_in_place(reconciles);
        let phase = phase(&world);
        world.restores.clear();
        world.run();
        is_whole(&world, &at);
        if is_restored(&world) {
            assert!(phase >= RestorePhase::Stopping, "{at}: {phase:?}");
            assert_eq!(others(&world), ["demo-1-1", "demo-1-2", "demo-1-3"], "{at}");
            seen_through += 1;
        } else {
            assert!(phase <= RestorePhase::Stopping, "{at}: {phase:?}");
            assert_eq!(world.voters(), [1, 2, 3].map(m), "{at}");
            assert_eq!(others(&world), [""; 0], "{at}");
            taken_back += 1;
        }
    }
    assert!(
        taken_back > 5 && seen_through > 5,
        "{taken_back} {seen_through}"
    );
}

/// Runs until nothing changes. Returns whether the user had to say which volumes belong to the store.
fn run_asking(world: &mut World) -> bool {
    world.run();
    let waits = world.waits();
    let is_asked = waits.iter().any(|words| words.contains("several clusters"));
    if is_asked {
        for number in 1..=3 {
            world.label_volume(m(number), VolumeState::Retired);
        }
        world.run();
    }
    is_asked
}

/// Volumes and pods identify the store. Only between two label changes this is ambiguous, and the operator asks
/// the user.
#[test]
#[ignore = "slow"]
fn losing_the_status_during_a_restore_loses_no_data() {
    let mut asked = 0;
    for reconciles in 0..RECONCILES {
        let at = format!("after {reconciles} passes");
        let mut world = restoring_in_place(reconciles);
        world.edit(|cluster| cluster.status = None);
        asked += u32::from(run_asking(&mut world));
        is_whole(&world, &at);
        assert!(world.voters()[0].incarnation() >= 5, "{at}");
        assert_eq!(phase(&world), RestorePhase::Completed, "{at}");
    }
    assert!(asked <= 2, "{asked} times");
}

/// The volumes are kept, and the next cluster of the same name adopts them, either in the old state or in the
/// restored one.
#[test]
#[ignore = "slow"]
fn a_cluster_deleted_during_a_restore_leaves_a_complete_store() {
    let (mut as_it_was, mut asked) = (0, 0);
    for reconciles in 0..RECONCILES {
        let at = format!("after {reconciles} passes");
        let mut world = restoring_in_place(reconciles);
        world.delete_cluster();
        world.restores.clear();
        world.run();
        world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
        asked += u32::from(run_asking(&mut world));
        is_whole(&world, &at);
        as_it_was += u32::from(world.voters() == [1, 2, 3].map(m));
        assert!(
            is_restored(&world) || world.voters() == [1, 2, 3].map(m),
            "{at}"
        );
    }
    assert!(as_it_was > 5 && asked <= 2, "{as_it_was} {asked}");
}

#[test]
#[ignore = "slow"]
fn a_restore_reapplied_at_any_step_runs_once() {
    for reconciles in 0..RECONCILES {
        let at = format!("after {reconciles} passes");
        let mut world = restoring_in_place(reconciles);
        world.apply_restore_again();
        world.run();
        is_whole(&world, &at);
        assert!(is_restored(&world), "{at}");
        let status = &world.restores[0].status;
        let message = &status.message;
        assert_eq!(status.phase, RestorePhase::Completed, "{at}: {message:?}");
        assert!(status.restored.is_some(), "{at}");
    }
}

#[test]
fn only_an_identical_reapplied_restore_is_reported_as_done() {
    let mut world = restoring_in_place(0);
    world.run();
    let was = world.voters();
    type Change = fn(&mut InPlaceRestore);
    let changes: [(Change, RestorePhase); 4] = [
        // The backup of the request has been deleted since.
        (|request| request.request = None, RestorePhase::Completed),
        (
            |request| request.name = "evening".into(),
            RestorePhase::Failed,
        ),
        (
            |request| request.spec.upto.index = Some(7),
            RestorePhase::Failed,
        ),
        (
            |request| request.identity.cluster_id = "another".into(),
            RestorePhase::Failed,
        ),
    ];
    for (change, expected) in changes {
        let before = world.restores[0].clone();
        world.apply_restore_again();
        change(&mut world.restores[0]);
        world.run();
        assert_eq!(phase(&world), expected, "{:?}", world.restores[0]);
        assert_eq!(world.voters(), was);
        world.restores = vec![before];
    }
}

/// Without a log after the newest backup, a later target time would silently become the time of that backup.
#[test]
fn a_target_time_past_the_end_of_the_bucket_is_rejected_while_serving() {
    let mut world = restoring_in_place(0);
    world.restores.clear();
    world.bucket.is_end = true;
    let noon = Time(world.now);
    world.restore_in_place("noon", |request| {
        let own = request.identity.clone();
        let wanted = request.request.as_mut().expect("it is known");
        wanted.source.lineage = own;
        wanted.upto.time = Some(noon);
    });
    world.run();
    is_whole(&world, "noon");
    assert_eq!(phase(&world), RestorePhase::Failed);
    let words = world.restores[0].status.message.clone().unwrap_or_default();
    assert!(words.contains("the bucket ends at"), "{words}");
    assert_eq!(world.voters(), [1, 2, 3].map(m));
}

#[test]
fn an_operation_records_its_restore_and_an_older_operators_continues() {
    for is_earlier in [false, true] {
        let mut world = restoring_in_place(3);
        let mut status = serde_json::json!(world.cluster.clone().unwrap().status);
        let (stored, uid) = (&mut status["operation"], world.restores[0].uid.clone());
        let new = crds::MemberId(stored["members"][0].as_u64().expect("it has begun"));
        assert_eq!(stored["restoreUid"], uid);
        match is_earlier {
            true => {
                (stored["id"], stored["restoreUid"]) = (format!("restore-{uid}").into(), ().into())
            }
            false => stored["id"] = "any".into(),
        }
        world.write_status(serde_json::from_value(status).expect("a status"));
        world.run();
        assert_eq!(phase(&world), RestorePhase::Completed);
        assert!(world.voters().contains(&new), "it was not begun anew");
    }
}

#[test]
fn status_advises_nothing_destructive_during_a_pods_grace_period() {
    let mut world = restoring_in_place(0);
    let node = world.objects.node_of(m(3)).unwrap().clone();
    world.kill_node(&node);
    world.pod_mut(m(3)).grace_ends = Some(world.now + jiff::SignedDuration::from_secs(30));
    world.run();
    assert_eq!(
        world.waits(),
        ["waits: waiting for old pods to terminate: m3"]
    );
    world.run_after(40);
    assert!(
        world.waits()[0].contains("acceptUnconfirmed"),
        "{:?}",
        world.waits()
    );
}
