//! Runs the same cases with an operator whose view of the world is minutes old.

use crate::cases::{chosen, outlast};
use crate::world::{World, runs};

/// Returns the whole world, except for what an operator keeps in memory.
fn facts(world: &World) -> impl PartialEq + std::fmt::Debug + use<> {
    let mut objects = world.objects.clone();
    objects.credentials = Default::default();
    objects.backups.requests = Default::default();
    crate::world::autoscaling::forget_rejections(&mut objects);
    let members = (
        world.raft.clone(),
        world.disks.clone(),
        world.bucket.clone(),
    );
    (world.cluster.clone(), objects, members, world.trust.clone())
}

/// This happens to an operator that was suspended: its watches have not caught up yet, but its clock is right.
#[test]
#[ignore = "slow"]
fn an_operator_whose_view_is_minutes_old_changes_nothing() {
    let cases = chosen();
    let failed = runs::failed(&cases, |case| {
        let mut world = case.begin();
        let mut views = Vec::new();
        for _ in 0..300 {
            let moved = world.turn();
            let now = world.look().expect("there is a cluster");
            world.reconcile_once(&now, usize::MAX);
            let is_over = !moved && world.look().as_ref() == Some(&now);
            views.push(now);
            if is_over {
                break;
            }
        }
        outlast(&mut world);
        let before = facts(&world);
        for (number, view) in views[..views.len() - 1].iter().enumerate() {
            let done = world.reconcile_once(view, usize::MAX);
            assert_eq!(
                facts(&world),
                before,
                "{}: view {number}: {done:?}",
                case.name
            );
        }
    });
    let failed: Vec<&str> = failed.iter().map(|case| case.name).collect();
    assert!(failed.is_empty(), "{failed:?}");
}
