//! Checks that no requeue is missing or late: between triggers, a reconcile would find nothing to do.

use jiff::{SignedDuration, Timestamp};
use operator::status;
use operator::world::backups::{About, Failure, Heard, Order};

use crate::cases::chosen;
use crate::world::{World, m};

/// How far the test looks ahead if the operator wants no wake-up.
const FAR: SignedDuration = SignedDuration::from_hours(26);
/// Most wake-ups by the timer alone in one run.
const WAKES_MAX: usize = 12;
/// Number of moments that are checked between two passes.
const LOOKS: i32 = 7;

fn finds_nothing(world: &World, until: Timestamp, after: &str) {
    let seen = world.look().expect("there is a cluster");
    let left = until.duration_since(world.now);
    for look in 0..LOOKS {
        let mut later = world.clone();
        later.now += left * look / LOOKS;
        let thought = later.think(&seen);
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

fn is_called_in_time(name: &str, mut world: World) {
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
fn every_wait_is_requeued_in_time() {
    for story in chosen() {
        is_called_in_time(story.name, story.begin());
    }
}

fn backed_up() -> World {
    let mut world = World::at_rest(3);
    world.back_up(|_| {});
    world.create_backup("one");
    world.run();
    world
}

/// Runs turns and passes until the condition holds.
fn until(world: &mut World, is_there: impl Fn(&World) -> bool) {
    for _ in 0..50 {
        world.turn();
        let seen = world.look().expect("there is a cluster");
        world.pass(&seen, usize::MAX);
        if is_there(world) {
            return;
        }
    }
    panic!("it does not come to that: {:#?}", world.summary());
}

fn not_reached<T>(order: &mut Option<Order<T>>, at: Timestamp) {
    order.as_mut().expect("it was given").heard = Heard::Failed(Failure {
        words: "not reached".into(),
        is_final: false,
        at,
    });
}

fn backup_without_destination() -> World {
    let mut world = World::at_rest(3);
    world.create_backup("one");
    world
}

fn backups_not_pruned() -> World {
    let mut world = backed_up();
    not_reached(&mut world.objects.backups.orders.prune, world.now);
    world
}

fn shipping_not_ended() -> World {
    let mut world = backed_up();
    world.back_up(|policy| policy.log_shipping = false);
    until(&mut world, |world| {
        let order = world.objects.backups.orders.shipping.as_ref();
        order.is_some_and(|order| order.ask.about == About::NoLog)
    });
    not_reached(&mut world.objects.backups.orders.shipping, world.now);
    world
}

fn drill_without_room() -> World {
    let mut world = World::at_rest(3);
    world.back_up(|_| {});
    world.create_backup("one");
    until(&mut world, |world| world.objects.drill.is_some());
    let drill = world.objects.drill.as_mut().expect("it is there");
    drill.pending = Some("no node has room".into());
    world
}

fn drill_for_days() -> World {
    let mut world = backed_up();
    world.bucket.is_silent = true;
    world
}

fn majority_lost_beside_silent_bucket() -> World {
    let mut world = drill_for_days();
    for number in [2, 3] {
        world.lose_volume(m(number));
    }
    world.run();
    world.tick(60);
    world.run();
    world.acknowledge();
    world
}

/// Covers waits that do not occur in any story.
#[test]
fn every_wait_for_a_response_is_requeued_in_time() {
    is_called_in_time("backup without destination", backup_without_destination());
    is_called_in_time("backups not pruned", backups_not_pruned());
    is_called_in_time("shipping not ended", shipping_not_ended());
    is_called_in_time("drill without room", drill_without_room());
    is_called_in_time("drill for days", drill_for_days());
    let lost = majority_lost_beside_silent_bucket();
    is_called_in_time("majority lost beside a silent bucket", lost);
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
    world.back_up(|policy| policy.keep.count = 1);
    world.run();
    assert_eq!(world.bucket.backups.len(), 3);
    world.objects.backups.is_any_in_use = false;
    let again = world.wakes_at().expect("it looks again");
    assert!(again <= world.now + SignedDuration::from_mins(10));
    world.now = again;
    world.run();
    assert!(!world.bucket.backups.contains_key("two"));
}
