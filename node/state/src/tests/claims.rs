//! Claims: order, limits and idempotent retries.

use taskstore_proto::v1;

use super::*;

fn ids(claimed: &[Claimed<v1::Task>]) -> Vec<String> {
    claimed
        .iter()
        .map(|claimed| claimed.task.id.to_string())
        .collect()
}

pub fn dispatch_order(mut world: World) -> Vec<String> {
    let with = |text: &str, priority: u8, not_before_ms: u64| NewTask {
        priority,
        not_before_ms,
        ..task(text)
    };
    world.create(
        "q",
        vec![
            with("due", 5, START_MS + 20),
            with("due-first", 5, START_MS + 10),
            with("first", 5, 0),
            with("second", 5, 0),
            with("overdue", 5, START_MS - 1_000),
            with("urgent", 0, 0),
            with("idle", 9, 1),
        ],
    );
    world.pass(20);
    ids(&world.claim(claim_of(&["q"], "c", 9)))
}

/// A task is not available before its create, whatever its `not_before_ms`.
#[test]
fn priority_comes_first_then_the_time_available_then_the_order_of_creation() {
    assert_eq!(
        dispatch_order(World::new()),
        [
            "urgent",
            "first",
            "second",
            "overdue",
            "due-first",
            "due",
            "idle"
        ]
    );
}

#[test]
fn queues_are_tried_in_the_order_named() {
    let mut world = World::new();
    world.create("p", vec![task("p1"), task("p2")]);
    world.create("q", vec![task("q1")]);
    assert_eq!(
        ids(&world.claim(claim_of(&["none", "q", "p", "q"], "c", 2))),
        ["q1", "p1"]
    );
}

#[test]
fn a_claim_respects_its_byte_limit_but_gets_at_least_one_task() {
    let mut world = World::new();
    world.create("q", vec![task("four"), task("five5"), task("x")]);
    let limited = |claim_id: &str, bytes_max: u64| Claim {
        max_bytes: bytes_max,
        ..claim_of(&["q"], claim_id, 9)
    };
    assert_eq!(ids(&world.claim(limited("c1", 1))), ["four"]);
    assert_eq!(ids(&world.claim(limited("c2", 6))), ["five5", "x"]);
}

#[test]
fn two_claims_in_one_entry_never_get_the_same_task() {
    let mut world = World::new();
    world.create("q", vec![task("a"), task("b"), task("c")]);
    let outcomes = world.apply(vec![
        Command::Claim(claim_of(&["q"], "c1", 2)),
        Command::Claim(claim_of(&["q"], "c2", 2)),
        Command::Claim(claim_of(&["q"], "c3", 2)),
    ]);
    let counts: Vec<usize> = outcomes
        .iter()
        .map(|outcome| match outcome {
            Outcome::Claimed(claimed) => claimed.len(),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(counts, [2, 1, 0]);
}

#[test]
fn the_retry_of_a_claim_gets_the_same_tasks_with_the_same_tokens_in_the_same_order() {
    let mut world = World::new();
    world.create(
        "q",
        vec![
            task("b"),
            NewTask {
                priority: 0,
                ..task("a")
            },
        ],
    );
    let first = world.claim(claim_of(&["q"], "c", 2));
    world.create("q", vec![task("c")]);
    let again = world.claim(claim_of(&["q"], "c", 2));
    assert_eq!(first, again);
    world.lease_time_ms += 10_000;
    let later = world.claim(claim_of(&["q"], "c", 2));
    assert_eq!(
        (later[0].token, later[0].lease_ms),
        (first[0].token, 20_000),
        "what is left of the lease"
    );
    assert_eq!(ids(&again), ["a", "b"]);
    world
        .settle("a", first[0].token, complete())
        .expect("settled");
    assert_eq!(ids(&world.claim(claim_of(&["q"], "c", 2))), ["b"]);
    world
        .settle("b", first[1].token, complete())
        .expect("settled");
    assert_eq!(
        ids(&world.claim(claim_of(&["q"], "c", 2))),
        ["c"],
        "nothing runs under the id any more"
    );
}

#[test]
fn claim_ids_are_scoped_to_a_namespace() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    assert_eq!(world.claim(claim_of(&["q"], "c", 1)).len(), 1);
    assert!(
        world
            .claim(Claim {
                namespace: name("other"),
                ..claim_of(&["q"], "c", 1)
            })
            .is_empty()
    );
}

#[test]
fn lease_tokens_increase_across_incarnations() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let mut last = Token(0);
    for round in 0..4 {
        if round == 2 {
            world.incarnation = 2;
            world.index = 0;
        }
        let claimed = world
            .claim(claim_of(&["q"], &format!("c{round}"), 1))
            .remove(0);
        assert!(claimed.token > last);
        last = claimed.token;
        world
            .settle("a", last, SettleAction::Release)
            .expect("released");
    }
}

#[test]
fn ready_queues_are_reported_once() {
    let mut world = World::new();
    world.create("q", vec![task("a"), task("b")]);
    assert_eq!(world.state.take_ready_queues(), [(name("ns"), name("q"))]);
    world.tick();
    assert!(world.state.take_ready_queues().is_empty());
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    assert!(world.state.take_ready_queues().is_empty());
    world
        .settle("a", token, SettleAction::Release)
        .expect("released");
    assert_eq!(world.state.take_ready_queues(), [(name("ns"), name("q"))]);
}

pub fn next_after_a_release(mut world: World) -> String {
    world.create("q", vec![task("t1"), task("t2")]);
    world.pass(1_000);
    let first = world.claim(claim_of(&["q"], "c1", 1)).remove(0);
    world
        .settle("t1", first.token, SettleAction::Release)
        .expect("it runs");
    world.check();
    world.claim(claim_of(&["q"], "c2", 1)).remove(0).task.id
}

#[test]
fn a_released_task_goes_to_the_back_of_the_queue() {
    assert_eq!(next_after_a_release(World::new()), "t2");
}

#[test]
fn retried_and_overdue_tasks_do_not_jump_the_queue() {
    let mut world = World::new();
    world.create("q", vec![task("old")]);
    world.act("old", Action::Cancel).expect("it waits");
    world.pass(60_000);
    let overdue = NewTask {
        not_before_ms: world.wall_time_ms - 50_000,
        ..task("past")
    };
    world.create("q", vec![task("waits"), overdue.clone()]);
    world.pass(1_000);
    world.act("old", Action::Run).expect("it was cancelled");
    world.check();
    let claimed = world.claim(claim_of(&["q"], "c1", 9));
    let ids: Vec<String> = claimed.iter().map(|one| one.task.id.to_string()).collect();
    assert_eq!(ids, ["waits", "past", "old"]);
    let again = world.create_one(overdue);
    assert!(again.expect("the same task").existed);
}

#[test]
fn an_extend_defaults_to_the_duration_of_the_claim() {
    let mut world = World::new();
    world.create("q", vec![task("t1")]);
    let claim = Claim {
        lease_ms: 600_000,
        ..claim_of(&["q"], "c1", 1)
    };
    let token = world.claim(claim).remove(0).token;
    assert_eq!(world.extend("t1", token, 0), Ok(600_000));
    assert_eq!(world.extend("t1", token, 5_000), Ok(5_000));
    assert_eq!(world.extend("t1", token, 0), Ok(600_000));
    world.check();
}

#[test]
fn a_claimed_task_is_omitted_if_its_lease_has_already_ended() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let Outcome::Claimed(first) = world.one(Command::Claim(claim_of(&["q"], "c", 1))) else {
        panic!("a claim has another outcome");
    };
    assert!(world.state.view_claimed(&first[0]).is_some());
    world.act("a", Action::Cancel).unwrap();
    assert_eq!(world.state.view_claimed(&first[0]), None);
    world.act("a", Action::Run).unwrap();
    assert_eq!(world.claim(claim_of(&["q"], "other", 1)).len(), 1);
    assert_eq!(world.state.view_claimed(&first[0]), None);
}
