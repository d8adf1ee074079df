//! Retries and dead letters.

use super::*;
use crate::model::{Rejection, TaskState};
use limits::ATTEMPTS_DEFAULT;

const DAY_MS: u64 = 24 * 3_600_000;

pub fn claim(world: &mut World, text: &str) -> Token {
    let tasks = world.claim(claim_of(&["q"], &format!("c{}", world.index), 1));
    assert_eq!(tasks[0].task.id.to_string(), text);
    tasks[0].token
}

pub fn create(world: &mut World, text: &str) {
    let created = world.create_one(task(text));
    created.expect("within the limits");
}

pub fn dead_letter(world: &mut World, text: &str) {
    create(world, text);
    let token = claim(world, text);
    world.settle(text, token, discard()).expect("settled");
}

#[test]
fn a_discarded_task_runs_again_with_all_its_attempts_for_two_weeks() {
    let mut world = World::new();
    dead_letter(&mut world, "a");
    assert_eq!(world.payloads[&1], "a");
    world.pass(14 * DAY_MS - 1);
    let task_state = world.act("a", Action::Run).expect("the payload is there");
    assert_eq!(task_state.state, TaskState::Available);
    let view = world.get("a").expect("the row is there");
    assert_eq!((view.attempts, view.error.as_str()), (0, "never"));
    let token = claim(&mut world, "a");
    world.settle("a", token, discard()).expect("settled");
    world.check();
    world.pass(14 * DAY_MS);
    assert_eq!(world.state_of("a"), None);
    assert!(world.payloads.is_empty());
    world.check();
}

#[test]
fn the_default_attempts_last_longer_than_a_day() {
    for crashes in [false, true] {
        let mut world = World::new();
        let unnamed = NewTask {
            max_attempts: 0,
            ..task("a")
        };
        world.create_one(unnamed).expect("created");
        let view = world.get("a").expect("there");
        assert_eq!(view.max_attempts, ATTEMPTS_DEFAULT);
        while world.state_of("a") != Some(TaskState::Discarded) {
            let token = claim(&mut world, "a");
            if crashes {
                world.lease_time_ms += 30_000;
                world.tick();
            } else {
                world.settle("a", token, fail()).expect("settled");
            }
            if world.state_of("a") == Some(TaskState::Retryable) {
                let due_ms = world.state.next_deadlines().wall_time_ms;
                world.wall_time_ms = due_ms.expect("the next attempt").0;
                world.tick();
            }
        }
        let lasted_ms = world.wall_time_ms - START_MS;
        assert!(lasted_ms > DAY_MS, "{lasted_ms}, crashes: {crashes}");
        world.check();
    }
}

#[test]
fn a_resent_create_without_max_attempts_matches_any_value() {
    let mut world = World::new();
    let with = |max_attempts| NewTask {
        max_attempts,
        ..task("a")
    };
    let created = |world: &mut World, max_attempts| {
        let created = world.create_one(with(max_attempts));
        created.map(|created| created.existed)
    };
    assert_eq!(created(&mut world, 7), Ok(false));
    assert_eq!(created(&mut world, 0), Ok(true));
    assert_eq!(created(&mut world, 7), Ok(true));
    let other = Err(Rejection::Duplicate { id: id("a") });
    assert_eq!(created(&mut world, 11), other);
}

#[test]
fn a_late_result_is_accepted_until_the_task_is_claimed_again() {
    for action in [complete(), fail(), SettleAction::Release] {
        let mut world = World::new();
        create(&mut world, "a");
        let first = claim(&mut world, "a");
        world.pass(30_000);
        assert_eq!(world.state_of("a"), Some(TaskState::Retryable));
        let settled = world.settle("a", first, action.clone()).expect("in time");
        assert_eq!(world.state_of("a"), Some(settled.state));
        assert_eq!(world.settle("a", first, action), Ok(settled), "retried");
        world.check();
    }
    let mut world = World::new();
    create(&mut world, "a");
    let first = claim(&mut world, "a");
    world.pass(30_000);
    // The task's worker was paused, and resumes.
    assert_eq!(world.extend("a", first, 0), Ok(30_000));
    assert_eq!(world.state_of("a"), Some(TaskState::Running));
    world.check();
    world.pass(30_000);
    world.pass(4_000);
    let second = claim(&mut world, "a");
    let lost = Err(Rejection::LeaseLost { id: id("a") });
    assert_eq!(world.settle("a", first, complete()), lost);
    assert!(world.extend("a", first, 0).is_err());
    world.settle("a", second, fail()).expect("settled");
    assert_eq!(world.settle("a", second, complete()), lost, "it has failed");
}

#[test]
fn a_result_from_before_a_restore_is_rejected() {
    let mut world = World::new();
    create(&mut world, "a");
    let token = claim(&mut world, "a");
    world.rewrite();
    assert_eq!(world.state_of("a"), Some(TaskState::Available));
    let lost = Err(Rejection::LeaseLost { id: id("a") });
    assert_eq!(world.settle("a", token, complete()), lost);
}

#[test]
fn a_task_that_succeeded_at_once_has_one_attempt() {
    let mut world = World::new();
    create(&mut world, "a");
    let token = claim(&mut world, "a");
    world.settle("a", token, complete()).expect("settled");
    assert_eq!(world.get("a").map(|view| view.attempts), Some(1));
}

#[test]
fn nothing_waits_for_a_clock_that_was_ahead_once() {
    let hour_ms = 3_600_000;
    let mut world = World::new();
    for text in ["failed", "crashed", "other"] {
        create(&mut world, text);
    }
    world.wall_time_ms += hour_ms;
    let failed = claim(&mut world, "failed");
    world.settle("failed", failed, fail()).expect("settled");
    claim(&mut world, "crashed");
    world.lease_time_ms += 30_000;
    world.tick();
    // The clock is corrected.
    world.wall_time_ms -= hour_ms;
    let soon = NewTask {
        not_before_ms: world.wall_time_ms + 2_000,
        ..task("soon")
    };
    world.create_one(soon).expect("created");
    assert_eq!(world.state_of("soon"), Some(TaskState::Scheduled));
    world.state = reload(&world.state);
    assert_eq!(
        world.state.next_deadlines().wall_time_ms,
        Some(WallTime(
            world.wall_time_ms + back_off_ms(1, 1).min(back_off_ms(1, 2))
        ))
    );
    world.pass(2_000);
    for text in ["failed", "crashed", "soon"] {
        assert_eq!(world.state_of(text), Some(TaskState::Available), "{text}");
    }
    world.check();
}

#[test]
fn the_age_of_a_queue_counts_from_when_a_task_became_available() {
    let mut world = World::new();
    let age = |world: &World| {
        let stats = world
            .state
            .queue_stats(&name("ns"), &name("q"), world.wall_time_ms);
        stats.expect("a queue").oldest_available_ms
    };
    create(&mut world, "a");
    world.pass(5_000);
    assert_eq!(age(&world), 5_000);
    let token = claim(&mut world, "a");
    world.pass(20_000);
    world
        .settle("a", token, SettleAction::Release)
        .expect("released");
    world.pass(300);
    assert_eq!(age(&world), 300);
    let overdue = NewTask {
        not_before_ms: 1_700_000_000,
        ..task("b")
    };
    world.create("p", vec![overdue]).remove(0).expect("created");
    let stats = world
        .state
        .queue_stats(&name("ns"), &name("p"), world.wall_time_ms + 40);
    assert_eq!(stats.expect("a queue").oldest_available_ms, 40);
}

#[test]
fn a_task_that_is_run_before_its_time_comes_before_newer_ones() {
    let mut world = World::new();
    let later = NewTask {
        not_before_ms: START_MS + DAY_MS,
        ..task("later")
    };
    world.create_one(later).expect("created");
    world.act("later", Action::Run).expect("it need not wait");
    world.pass(1_000);
    create(&mut world, "newer");
    claim(&mut world, "later");
    world.check();
}

#[test]
fn a_delayed_release_costs_no_attempt() {
    let mut world = World::new();
    create(&mut world, "a");
    let token = claim(&mut world, "a");
    world.settle("a", token, fail()).expect("settled");
    world.pass(2_000);
    for _ in 0..5 {
        let token = claim(&mut world, "a");
        let later = SettleAction::ReleaseLater { delay_ms: DAY_MS };
        world.settle("a", token, later).expect("put off");
        world.pass(DAY_MS - 1);
        assert_eq!(world.state_of("a"), Some(TaskState::Retryable));
        world.pass(1);
    }
    let view = world.get("a").expect("there");
    assert_eq!((view.attempts, view.lease_expirations), (1, 0));
    let token = claim(&mut world, "a");
    world.settle("a", token, fail()).expect("settled");
    let back_off_ms = back_off_ms(2, 1);
    let due_ms = world.state.next_deadlines().wall_time_ms;
    assert_eq!(due_ms, Some(WallTime(world.wall_time_ms + back_off_ms)));
}
