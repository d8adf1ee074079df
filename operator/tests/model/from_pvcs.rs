//! Tests recovery from restored PVCs (`spec.recovery.fromClaims`).

use crds::cluster::VolumePolicy;
use crds::status::Identity;
use crds::{ConditionType, MemberId};
use operator::world::VolumeState;

use crate::world::{World, m};

fn create(world: &mut World, claims: &[String]) {
    // Volumes that nobody needs any more are deleted, but not those that the user has named.
    world.create(3, VolumePolicy::Retain, VolumePolicy::Delete);
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims.to_vec());
}

fn identity(world: &World) -> Option<Identity> {
    world.cluster.clone()?.status?.identity
}

/// Checks that three members serve under a new identity, and that the named PVCs are there.
fn has_begun(world: &World, claims: &[String]) {
    let identity = identity(world).expect("it has begun");
    assert_eq!(identity.cluster_id, world.uid());
    let voters = world.voters();
    assert_eq!(voters.len(), 3, "{:#?}", world.waits());
    let is_new = |voter: &MemberId| voter.incarnation() == identity.incarnation;
    assert!(
        voters
            .iter()
            .all(|voter| is_new(voter) && world.serves(*voter))
    );
    assert_eq!(world.waits(), Vec::<String>::new());
    let kept = claims.iter().map(|claim| &world.objects.volumes[claim]);
    let (used, others): (Vec<_>, Vec<_>) =
        kept.partition(|volume| volume.state == VolumeState::Formatted);
    assert_eq!(used.len(), 1, "the store goes on from one of them");
    assert!(others.iter().all(|volume| volume.is_kept));
}

#[test]
fn recovery_uses_the_pvc_with_the_most_recent_log() {
    let mut world = World::settled_with(3);
    let claims = world.come_back(false);
    for disk in world.disks.values_mut() {
        disk.held -= u64::from(disk.member != Some(m(2)));
    }
    create(&mut world, &claims);
    world.run();
    has_begun(&world, &claims);
    assert_eq!(
        world.objects.volumes["demo-1-2"].state,
        VolumeState::Formatted
    );
    assert_eq!(identity(&world).map(|known| known.incarnation), Some(2));
    assert_eq!(world.run(), Vec::<String>::new());
}

#[test]
fn status_suggests_from_claims_for_pvcs_restored_by_a_backup_tool() {
    let mut world = World::settled_with(3);
    let claims = world.come_back(true);
    create(&mut world, &[]);
    world.run();
    let waits = world.waits().join("; ");
    let way = "spec.recovery.fromClaims to [demo-1-1, demo-1-2, demo-1-3]";
    assert!(waits.contains(way), "{waits}");
    assert_eq!(identity(&world), None);
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims.clone());
    world.run();
    has_begun(&world, &claims);
}

/// Without a quorum nobody can adopt the store. The user can go on with what is left.
#[test]
fn recovery_works_from_a_single_remaining_volume() {
    let mut world = World::settled_with(3);
    world.delete_cluster();
    world.run();
    world.lose_volume(m(1));
    world.lose_volume(m(3));
    create(&mut world, &[]);
    world.run();
    let waits = world.waits().join("; ");
    assert!(waits.contains("fromClaims to [demo-1-2]"), "{waits}");
    let claims = ["demo-1-2".to_owned()];
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims.to_vec());
    world.run();
    has_begun(&world, &claims);
}

#[test]
fn status_reports_a_listed_pvc_that_was_not_used() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.recovery.from_claims = vec!["late".into()]);
    world.run();
    let progress = world.condition(ConditionType::Progressing);
    let words = "fromClaims lists late, which is not a PVC of this store";
    assert!(progress.message.contains(words), "{}", progress.message);
}

/// A GitOps tool applies the spec again. The store has gone on, and the PVCs hold less than its volumes.
#[test]
fn a_cluster_recreated_with_the_same_from_claims_adopts_its_store() {
    let mut world = World::settled_with(3);
    let claims = world.come_back(false);
    create(&mut world, &claims);
    world.run();
    let before = (identity(&world), world.voters());
    for _ in 0..2 {
        world.delete_cluster();
        world.run();
        create(&mut world, &claims);
        world.run();
        let after = identity(&world).expect("it is adopted");
        assert_eq!(
            Some(after.cluster_id),
            before.0.clone().map(|known| known.cluster_id)
        );
        assert_eq!(world.voters(), before.1);
        assert!(before.1.iter().all(|voter| world.serves(*voter)));
    }
}

#[test]
fn an_unusable_pvc_blocks_recovery_until_the_user_removes_it() {
    let mut world = World::settled_with(3);
    let claims = world.come_back(false);
    let volume = world.unlabelled["demo-1-2"].uid.clone();
    let disk = world.disks.get_mut(&volume).expect("it is there");
    (disk.damage, disk.came_back_from) = (Some("a frame is bad".into()), None);
    create(&mut world, &claims);
    world.run();
    let waits = world.waits().join("; ");
    assert!(waits.contains("PVC demo-1-2: a frame is bad"), "{waits}");
    assert_eq!(identity(&world), None);
    let others = [claims[0].clone(), claims[2].clone()];
    world.edit(|cluster| cluster.spec.recovery.from_claims = others.to_vec());
    world.run();
    has_begun(&world, &others);
    assert!(world.objects.volumes["demo-1-2"].is_kept);
}

#[test]
fn recovery_waits_while_the_store_is_ambiguous() {
    let mut world = World::settled_with(3);
    let claims = world.come_back(true);
    create(&mut world, &claims[..2]);
    world.run();
    let waits = world.waits().join("; ");
    assert!(
        waits.contains("not in spec.recovery.fromClaims (demo-1-3)")
            && waits.contains("are empty after a restore without volume data"),
        "{waits}"
    );

    let volume = world.objects.volumes["demo-1-1"].uid.clone();
    let disk = world.disks.get_mut(&volume).expect("it is there");
    let stamped = disk.came_back_from.as_mut().expect("it came back");
    stamped.cluster_id = "another".into();
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims.clone());
    world.run();
    let waits = world.waits().join("; ");
    assert!(
        waits.contains("belong to several stores (another, "),
        "{waits}"
    );
    assert_eq!(identity(&world), None);
}
