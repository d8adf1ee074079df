//! Tests `spec.backup.jitter`: when scheduled backups and restore tests start.

use crds::ConditionType;
use jiff::{SignedDuration, Timestamp};

use crate::world::{World, text};

/// The part of any window that `shop/demo` waits for. If it changes, an operator upgrade moves every store's backups.
const FRACTION: f64 = 62_217.0 / 65_536.0;

fn at(text: &str) -> Timestamp {
    format!("2026-11-{text}Z").parse().unwrap()
}

fn delay(window_seconds: u32) -> SignedDuration {
    SignedDuration::from_secs((f64::from(window_seconds) * FRACTION) as i64)
}

/// Returns a cluster that took its first backup at 11:06 on 18 November.
fn backed_up(schedule: &str, jitter: &str) -> World {
    let mut world = World::settled_with(3);
    world.schedule_backups(schedule);
    world.back_up(|policy| policy.jitter = Some(jitter.into()));
    world.run();
    world
}

/// Returns the day, hour and minute in the name of each backup that is created at this time.
fn created_at(world: &mut World, now: Timestamp) -> Vec<String> {
    world.now = now;
    let done = world.run();
    let names = done.iter();
    let names = names.filter_map(|it| it.strip_prefix("create backup demo-i1-202611"));
    names.map(str::to_owned).collect()
}

#[test]
fn a_run_is_delayed_and_keeps_its_name() {
    for (schedule, window_seconds) in [("0 12 * * *", 7_200), ("0 * * * *", 3_600)] {
        let mut world = backed_up(schedule, "2h");
        let start = at("18T12:00:00") + delay(window_seconds);
        for now in [world.now, start - SignedDuration::from_secs(1)] {
            assert!(created_at(&mut world, now).is_empty(), "{schedule}");
            assert_eq!(world.plan().wake_at, Some(start), "{schedule}");
        }
        world.replace_operator();
        assert_eq!(created_at(&mut world, start), ["181200"], "{schedule}");
    }
}

#[test]
fn a_missed_run_does_not_wait_for_the_delayed_one() {
    let mut world = backed_up("0 12 * * *", "2h");
    let run = at("25T12:00:00");
    assert_eq!(created_at(&mut world, run), ["241200"]);
    assert_eq!(created_at(&mut world, run + delay(7_200)), ["251200"]);
}

#[test]
fn changing_the_jitter_neither_skips_nor_repeats_a_run() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut world = backed_up("0 * * * *", "2h");
    let (pods, mut created) = (world.objects.pods.clone(), Vec::new());
    for step in 0..36 {
        let jitter = random.choice([None, Some("0s"), Some("20m"), Some("12h")]);
        world.back_up(|policy| policy.jitter = jitter.flatten().map(str::to_owned));
        let now = at("18T12:00:00") + SignedDuration::from_mins(10 * step + 9);
        created.extend(created_at(&mut world, now));
    }
    created.extend(created_at(&mut world, at("18T17:59:59")));
    let expected = Vec::from_iter((12..18).map(|hour| format!("18{hour}00")));
    assert_eq!(created, expected);
    assert_eq!(world.objects.pods, pods);
}

#[test]
fn restore_tests_come_earlier_only_with_jitter() {
    for (jitter, earlier) in [("0s", SignedDuration::ZERO), ("1m", delay(8_640))] {
        let mut world = backed_up("0 0 1 1 *", jitter);
        let due = world.now + SignedDuration::from_hours(24) - earlier;
        for (now, is_due) in [(due - SignedDuration::from_secs(1), false), (due, true)] {
            world.now = now;
            let actions = Vec::from_iter(world.plan().actions.iter().map(text::describe));
            let begins = actions.iter().any(|it| it == "start restore test");
            assert_eq!(begins, is_due, "{jitter}: {actions:?}");
        }
    }
}

#[test]
fn an_invalid_jitter_disables_only_scheduled_backups() {
    let world = backed_up("0 12 * * *", "13h");
    let message = world.condition(ConditionType::BackupReady).message;
    let expected = "scheduled backups are disabled: spec.backup.jitter";
    assert!(message.starts_with(expected), "{message}");
    assert!(world.objects.backups.objects.is_empty());
    assert_eq!(world.bucket.shippers.len(), 1);
}
