//! Checks that no requeue is missing or late: between triggers, a reconcile would find nothing to do.

use jiff::{SignedDuration, Timestamp};
use operator::status;
use operator::world::backups::{Failure, Reply, Request, Subject};

use crate::cases::chosen;
use crate::world::{World, m};

/// How far the test looks ahead if the operator wants no requeue.
const FAR: SignedDuration = SignedDuration::from_hours(26);
/// Most timer-only requeues in one run.
const WAKES_MAX: usize = 12;
/// Number of moments that are checked between two reconciles.
const LOOKS: i32 = 7;

fn finds_nothing(world: &World, until: Timestamp, after: &str) {
    let seen = world.look().expect("there is a cluster");
    let left = until.duration_since(world.now);
    for look in 0..LOOKS {
        let mut later = world.clone();
        later.now += left * look / LOOKS;
        let thought = later.plan_for(&seen);
        let wanted = status::next(&seen.0, &seen.1, &thought, None, later.now);
        assert_eq!(
            (thought.actions.as_slice(), seen.0.status.as_ref()),
            (&[][..], Some(&wanted)),
            "{after}: there is work at {}, and nothing calls for it from {} to {until}",
            later.now,
            world.now
        );
    }
}

fn is_requeued_in_time(name: &str, mut world: World) {
    for wake in 0..WAKES_MAX {
        world.run();
        let far = world.now + FAR;
        let until = world.wakes_at().unwrap_or(far).min(far);
        finds_nothing(&world, until, &format!("{name}, wake-up {wake}"));
        if until == far {
            return;
        }
        world.now = until;
    }
}

#[test]
#[ignore = "slow"]
fn every_wait_is_requeued_in_time() {
    for case in chosen() {
        is_requeued_in_time(case.name, case.begin());
    }
}

fn backed_up() -> World {
    let mut world = World::settled_with(3);
    world.back_up(|_| {});
    world.create_backup("one");
    world.run();
    world
}

/// Runs turns and reconciles until the condition holds.
fn until(world: &mut World, is_there: impl Fn(&World) -> bool) {
    for _ in 0..50 {
        world.step();
        if is_there(world) {
            return;
        }
    }
    panic!("it does not come to that: {:#?}", world.summary());
}

fn not_reached<T>(order: &mut Option<Request<T>>, at: Timestamp) {
    order.as_mut().expect("it was given").reply = Reply::Failed(Failure {
        message: "not reached".into(),
        is_final: false,
        at,
    });
}

fn backup_without_destination() -> World {
    let mut world = World::settled_with(3);
    world.create_backup("one");
    world
}

fn backups_not_pruned() -> World {
    let mut world = backed_up();
    not_reached(&mut world.objects.backups.requests.prune, world.now);
    world
}

fn shipping_not_ended() -> World {
    let mut world = backed_up();
    world.back_up(|policy| policy.log_shipping = false);
    until(&mut world, |world| {
        let order = world.objects.backups.requests.shipping.as_ref();
        order.is_some_and(|order| order.call.subject == Subject::NoLog)
    });
    not_reached(&mut world.objects.backups.requests.shipping, world.now);
    world
}

fn restore_test_without_quota() -> World {
    let mut world = World::settled_with(3);
    world.back_up(|_| {});
    world.create_backup("one");
    until(&mut world, |world| world.objects.restore_test.is_some());
    let restore_test = world.objects.restore_test.as_mut().expect("it is there");
    restore_test.pending = Some("no node has room".into());
    world
}

fn restore_tests_for_days() -> World {
    let mut world = backed_up();
    world.bucket.is_silent = true;
    world
}

fn majority_lost_beside_silent_bucket() -> World {
    let mut world = restore_tests_for_days();
    for number in [2, 3] {
        world.lose_volume(m(number));
    }
    world.run();
    world.run_after(60);
    world.acknowledge();
    world
}

/// Covers waits that do not occur in any case.
#[test]
fn every_wait_for_a_response_is_requeued_in_time() {
    is_requeued_in_time("backup without destination", backup_without_destination());
    is_requeued_in_time("backups not pruned", backups_not_pruned());
    is_requeued_in_time("shipping not ended", shipping_not_ended());
    is_requeued_in_time("drill without room", restore_test_without_quota());
    is_requeued_in_time("drill for days", restore_tests_for_days());
    let lost = majority_lost_beside_silent_bucket();
    is_requeued_in_time("quorum loss with an unresponsive bucket", lost);
}

/// The restore may run in another namespace, so no event reports its end.
#[test]
fn backups_are_pruned_soon_after_a_restore_releases_them() {
    let mut world = backed_up();
    world.objects.backups.is_any_in_use = true;
    for name in ["two", "three"] {
        world.tick(60);
        world.create_backup(name);
    }
    world.back_up(|policy| policy.keep.count = Some(1));
    world.run();
    assert_eq!(world.bucket.backups.len(), 3);
    world.objects.backups.is_any_in_use = false;
    let again = world.wakes_at().expect("it looks again");
    assert!(again <= world.now + SignedDuration::from_mins(10));
    world.now = again;
    world.run();
    assert!(!world.bucket.backups.contains_key("two"));
}
