//! What happens to the rows of a store when its feature level rises.

use taskstore_proto::v1::QueueSettings;

use super::*;
use crate::model::Level;
use crate::tests::combinations::{NONE, Queue, fifo, retry_earlier_task};
use crate::tests::errors::{create, end, errors, failure};
use crate::tests::retries::dead_letter;

#[test]
fn a_task_that_was_discarded_at_level_1_has_no_payload() {
    let mut world = at(1);
    dead_letter(&mut world, "a");
    world.apply(vec![Command::SetLevel(Level(2))]);
    assert_eq!(
        world.act("a", Action::Run),
        Err(Rejection::PayloadGone { id: id("a") })
    );
    world.check();
}

#[test]
fn a_create_without_attempts_is_the_retry_of_one_with_an_earlier_default() {
    let mut world = at(1);
    let with = |max_attempts| NewTask {
        max_attempts,
        ..task("a")
    };
    let created = |world: &mut World, max_attempts| {
        let created = world.create_one(with(max_attempts));
        created.map(|created| created.existed)
    };
    assert_eq!(created(&mut world, 10), Ok(false));
    world.apply(vec![Command::SetLevel(Level(2))]);
    assert_eq!(created(&mut world, 0), Ok(true));
    assert_eq!(created(&mut world, 10), Ok(true));
    let other = Err(Rejection::Duplicate { id: id("a") });
    assert_eq!(created(&mut world, 11), other);
}

#[test]
fn no_error_history_is_stored_below_its_feature_level() {
    let mut world = at(3);
    create(&mut world, "a");
    for error in ["first", "second"] {
        end(&mut world, "a", failure(error));
    }
    assert_eq!(world.state.index.errors_bytes, 0);
    world.apply(vec![Command::SetLevel(Level(4))]);
    assert!(errors(&world, "a").is_empty());
    end(&mut world, "a", failure("third"));
    let third = (START_MS + 3_000, "third".to_owned());
    assert_eq!(errors(&world, "a"), [third]);
}

#[test]
fn empty_queues_are_removed_when_the_level_rises() {
    let mut world = at(4);
    for queue in ["a", "b", "c"] {
        world.create(queue, vec![task(queue)]);
    }
    for text in ["a", "c"] {
        world.act(text, Action::Delete).expect("it exists");
    }
    assert_eq!(world.state.tables().counts().queues, 3);
    world.one(Command::SetLevel(Level(5)));
    world.check();
    assert_eq!(world.state.tables().counts().queues, 1);
    world.create("d", vec![task("d")]);
    world.check();
    assert_eq!(world.message("d").queue, "d");
}

#[test]
fn the_buckets_of_a_rate_limit_become_exact_times() {
    const HOUR: u64 = 3_600_000;
    let mut world = at(4);
    world.configure(QueueSettings {
        rate_limit: 1,
        rate_period_ms: HOUR,
        ..QueueSettings::default()
    });
    world.fill(9);
    assert_eq!(world.start("c0", 9).len(), 1);
    // An earlier start counts for at most one more bucket.
    world.one(Command::SetLevel(Level(5)));
    world.pass(HOUR + HOUR / 16);
    for hour in 1..5 {
        assert_eq!(world.start(&format!("c{hour}"), 9).len(), 1);
        world.pass(HOUR - 1);
        assert_eq!(world.start(&format!("early{hour}"), 9).len(), 0);
        world.pass(1);
    }
}

#[test]
fn fifo_groups_change_behaviour_only_when_the_feature_level_rises() {
    for (level, claimed) in [(5, &["a"][..]), (6, &NONE)] {
        let mut queue = Queue::in_world(at(5), fifo());
        retry_earlier_task(&mut queue);
        queue.world.one(Command::SetLevel(Level(level)));
        assert_eq!(queue.claim(), claimed, "level {level}");
    }
}
