//! Settles and extends are fenced and made idempotent by the lease token.

use taskstore_proto::v1;

use super::*;
use crate::model::{Rejection, TaskState};

fn running(world: &mut World) -> Token {
    world.create("q", vec![task("a")]);
    world.claim(claim_of(&["q"], "c", 1)).remove(0).token
}

#[test]
fn a_completed_task_keeps_its_result_and_drops_its_payload() {
    let mut world = World::new();
    let token = running(&mut world);
    assert_eq!(world.get("a").map(|view| view.attempts), Some(1));
    world.settle("a", token, complete()).expect("settled");
    let view = world.get("a").expect("the row is kept");
    assert_eq!(
        (view.state(), view.result.as_ref(), view.finished_ms),
        (v1::TaskState::Completed, &b"fine"[..], START_MS)
    );
    assert!(world.payloads.is_empty());
    world.check();
}

#[test]
fn settles_are_idempotent() {
    for action in [complete(), fail(), discard(), SettleAction::Release] {
        let mut world = World::new();
        let token = running(&mut world);
        let first = world.settle("a", token, action.clone()).expect("settled");
        let before = world.get("a");
        let again = world.settle("a", token, action).expect("a retry");
        assert_eq!((first, before), (again, world.get("a")));
        let stats = world
            .state
            .queue_stats(&name("ns"), &name("q"), 0)
            .expect("there is a queue");
        assert!(stats.completed_total + stats.failed_total <= 1);
    }
}

#[test]
fn a_settle_is_remembered_while_the_next_lease_runs_and_no_longer() {
    let mut world = World::new();
    let first = running(&mut world);
    let failed = world.settle("a", first, fail()).expect("settled");
    world.pass(3_600_000);
    let second = world.claim(claim_of(&["q"], "d", 1)).remove(0).token;
    assert_eq!(world.settle("a", first, fail()), Ok(failed));
    let lost = Err(Rejection::LeaseLost { id: id("a") });
    assert_eq!(world.settle("a", first, complete()), lost);
    world.settle("a", second, complete()).expect("settled");
    assert_eq!(world.settle("a", first, fail()), lost);
}

#[test]
fn a_token_guessed_within_its_own_entry_settles_nothing() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let token = Token::new(1, world.index + 1);
    let lease = lease_of("a", token);
    let outcomes = world.apply(vec![
        Command::Claim(claim_of(&["q"], "c", 1)),
        Command::Settle(vec![Settle {
            lease,
            action: SettleAction::Release,
        }]),
    ]);
    assert_eq!(
        outcomes[1],
        Outcome::Settled(vec![Err(Rejection::LeaseLost { id: id("a") })])
    );
    world
        .settle("a", token, complete())
        .expect("in the next entry it is the holder's");
}

#[test]
fn failures_are_retried_up_to_max_attempts_and_then_discarded() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let states: Vec<TaskState> = (0..3)
        .map(|round| {
            let token = world
                .claim(claim_of(&["q"], &format!("c{round}"), 1))
                .remove(0)
                .token;
            let state = world.settle("a", token, fail()).expect("settled").state;
            world.pass(3_600_000);
            state
        })
        .collect();
    assert_eq!(
        states,
        [
            TaskState::Retryable,
            TaskState::Retryable,
            TaskState::Discarded
        ]
    );
    let view = world.get("a").expect("the row is kept");
    assert_eq!((view.attempts, view.error.as_str()), (3, "no"));
    world.check();
}

#[test]
fn backoff_doubles_up_to_an_hour_with_ten_percent_jitter() {
    let hour_ms = 3_600_000;
    for (failures, expected_ms) in [
        (1, 1_000),
        (2, 2_000),
        (3, 4_000),
        (12, 2_048_000),
        (13, hour_ms),
        (900, hour_ms),
    ] {
        let spread: Vec<u64> = (1..200).map(|seq| back_off_ms(failures, seq)).collect();
        assert!(
            spread
                .iter()
                .all(|ms| (expected_ms..=expected_ms + expected_ms / 10).contains(ms))
        );
        assert!(
            spread
                .iter()
                .collect::<std::collections::BTreeSet<_>>()
                .len()
                > 50
        );
    }
}

#[test]
fn a_worker_can_override_the_backoff() {
    let mut world = World::new();
    let token = running(&mut world);
    let action = retry_after("busy", 500);
    world.settle("a", token, action).expect("settled");
    assert_eq!(
        world.state.next_deadlines().wall_time_ms,
        Some(WallTime(START_MS + 500))
    );
    world.pass(499);
    assert_eq!(world.state.available(&name("ns"), &name("q")), 0);
    world.pass(1);
    assert_eq!(world.state.available(&name("ns"), &name("q")), 1);
}

#[test]
fn a_release_costs_no_attempt_and_no_lease_expiration() {
    let mut world = World::new();
    let token = running(&mut world);
    world
        .settle("a", token, SettleAction::Release)
        .expect("released");
    let view = world.get("a").expect("it exists");
    assert_eq!((view.attempts, view.lease_expirations), (0, 0));
}

#[test]
fn an_extend_counts_from_now_and_only_for_the_holder() {
    let mut world = World::new();
    let token = running(&mut world);
    world.lease_time_ms += 20_000;
    assert_eq!(world.extend("a", token, 0), Ok(30_000));
    assert_eq!(
        world.state.next_deadlines().lease_time_ms,
        Some(LeaseTime(50_000))
    );
    assert_eq!(world.extend("a", token, 60_000), Ok(60_000));
    assert_eq!(
        world.extend("a", Token(1), 60_000),
        Err(Rejection::LeaseLost { id: id("a") })
    );
    world.lease_time_ms += 59_999;
    world.tick();
    assert_eq!(world.state_of("a"), Some(TaskState::Running));
    world.check();
}

#[test]
fn a_task_shows_its_worker_after_a_late_extend() {
    let mut world = World::new();
    world.create_one(task("a")).unwrap();
    let token = world.claim(claim_of(&["q"], "c", 1))[0].token;
    world.pass(30_000);
    world.extend("a", token, 0).unwrap();
    assert_eq!(world.message("a").worker, "w");
}
