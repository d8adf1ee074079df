//! Unique keys: one task waits at a time, and tasks with the same key never block each other's transitions.

use super::*;
use crate::model::{Rejection, TaskState};

#[test]
fn a_create_is_deduplicated_while_a_task_with_its_key_waits() {
    let mut world = World::new();
    let first = world.create_unique("a", unique_key("k")).expect("created");
    let second = world
        .create_unique("b", unique_key("k"))
        .expect("there is one");
    assert_eq!((second.id, second.existed), (first.id, true));
    assert_eq!(world.state_of("b"), None);
    let other = world
        .create_unique("other", unique_key("l"))
        .expect("created");
    assert!(!other.existed);
    world.check();

    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    let running = unique_while_running("k");
    let third = world.create_unique("c", running).expect("it runs");
    assert_eq!(third.id, id("a"));
    let fourth = world.create_unique("c", unique_key("k")).expect("created");
    assert!(!fourth.existed, "the first does not wait any more");
    world.settle("a", token, complete()).expect("settled");
    world.check();
}

#[test]
fn replace_cancels_the_waiting_task() {
    let mut world = World::new();
    let replace = || UniqueKey {
        replace: true,
        ..unique_key("k")
    };
    for text in ["a", "b", "c"] {
        let created = world.create_unique(text, replace()).expect("created");
        assert!(!created.existed);
        world.check();
    }
    assert_eq!(world.state_of("a"), Some(TaskState::Cancelled));
    assert_eq!(world.payloads.len(), 1);
    let late = world.create_unique("a", replace()).expect("a late retry");
    assert!(late.existed && late.id == id("a"));
    assert_eq!(
        world.state_of("c"),
        Some(TaskState::Available),
        "changes nothing"
    );
    let gone = Rejection::PayloadGone { id: id("a") };
    assert_eq!(world.act("a", Action::Run), Err(gone));
    let tasks = world.claim(claim_of(&["q"], "c", 9));
    assert_eq!(tasks.len(), 1);
    world.check();
}

#[test]
fn retries_of_tasks_with_the_same_key_do_not_block_each_other() {
    let mut world = World::new();
    world.create_unique("a", unique_key("k")).expect("created");
    let first = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world.create_unique("b", unique_key("k")).expect("created");
    let second = world.claim(claim_of(&["q"], "d", 1)).remove(0).token;
    for (text, token) in [("a", first), ("b", second)] {
        let task_state = world.settle(text, token, fail()).expect("settled");
        assert_eq!(task_state.state, TaskState::Retryable);
    }
    world.pass(2_000);
    assert_eq!(world.claim(claim_of(&["q"], "e", 9)).len(), 2);
    world.check();
}

#[test]
fn a_key_is_freed_when_its_task_finishes_and_retaken_on_retry() {
    let mut world = World::new();
    world.create_unique("a", unique_key("k")).expect("created");
    world.act("a", Action::Cancel).expect("cancelled");
    let next = world.create_unique("b", unique_key("k")).expect("created");
    assert!(!next.existed);
    world.act("b", Action::Delete).expect("deleted");
    world.act("a", Action::Run).expect("its payload is there");
    world.state = reload(&world.state);
    let again = world
        .create_unique("c", unique_key("k"))
        .expect("there is one");
    assert_eq!((again.id, again.existed), (id("a"), true));
    world.check();
}
