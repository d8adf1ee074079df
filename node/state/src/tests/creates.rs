//! Creates: idempotency and expired ids.

use super::*;
use crate::commands::CreateRequest;
use crate::data::OtherEffects;
use crate::model::{Rejection, TaskOptions};

#[test]
fn namespaces_and_queues_are_created_on_first_use() {
    let mut world = World::new();
    assert!(
        world
            .state
            .queue_stats(&name("ns"), &name("q"), START_MS)
            .is_none()
    );
    world.create("q", vec![task("a"), task("b")]);
    let stats = world
        .state
        .queue_stats(&name("ns"), &name("q"), START_MS + 7)
        .expect("there is a queue");
    assert_eq!(
        (
            stats.available,
            stats.created_total,
            stats.oldest_available_ms
        ),
        (2, 2, 7)
    );
    world.check();
}

#[test]
fn the_same_id_in_one_batch_is_created_once() {
    let mut world = World::new();
    let results = world.create("q", vec![task("a"), task("a")]);
    let existed: Vec<bool> = results
        .into_iter()
        .map(|result| result.expect("created").existed)
        .collect();
    assert_eq!(existed, [false, true]);
    assert_eq!(world.state.task_rows(), 1);
}

#[test]
fn an_id_belongs_to_one_queue_of_its_namespace() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    assert_eq!(
        world.create("p", vec![task("a")]),
        [Err(Rejection::Duplicate { id: id("a") })]
    );
    assert!(
        world
            .state
            .queue_stats(&name("ns"), &name("p"), 0)
            .is_none()
    );
}

#[test]
fn another_payload_under_the_same_id_is_a_duplicate() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let mut other = task("a");
    other.payload = "b".into();
    assert_eq!(
        world.create("q", vec![other]),
        [Err(Rejection::Duplicate { id: id("a") })]
    );
}

#[test]
fn an_old_uuid_is_rejected_unless_its_task_still_exists() {
    let mut world = World::new();
    let ms = START_MS - 24 * 3_600_000;
    let uuid = |ms: u64| {
        format!(
            "{:08x}-{:04x}-7abc-8def-0123456789ab",
            ms >> 16,
            ms & 0xffff
        )
    };
    let old = task(&uuid(ms - 1));
    assert_eq!(
        world.create("q", vec![old.clone()]),
        [Err(Rejection::IdTooOld { id: old.id })]
    );
    let edge = task(&uuid(ms));
    world
        .create_one(edge.clone())
        .expect("a day is not too old");
    world.wall_time_ms += 1_000;
    assert!(world.create_one(edge).expect("its row is there").existed);
    let version_4 = task("00000000-0000-4abc-8def-0123456789ab");
    world
        .create_one(version_4)
        .expect("only a UUIDv7 has a timestamp");
}

/// A transaction checks all of its creates before it applies the first.
#[test]
fn creates_planned_together_share_their_new_queue() {
    let mut world = World::new();
    world.create("other", vec![task("before")]);
    let (namespace, queue) = (name("ns"), name("q"));
    let hash = world.state.hash();
    let plan = |text| {
        let create = CreateRequest {
            namespace: &namespace,
            queue: &queue,
            task: task(text),
            options: TaskOptions::default(),
            ignores_options: false,
            other_effects: &OtherEffects::default(),
        };
        create.check(&world.state).expect("within the limits")
    };
    let plans = [plan("a"), plan("b")];
    assert_eq!(world.state.hash(), hash, "a check changes nothing");
    for plan in plans {
        let created = CreateRequest::act(&mut world.state, plan);
        assert!(!created.existed);
    }
    let stats = world.state.queue_stats(&namespace, &queue, START_MS);
    assert_eq!(stats.expect("there is one").available, 2);
    assert_eq!(world.state.tables().queues.len(), 2);
}

#[test]
fn the_same_id_with_another_unique_key_is_another_task() {
    let mut world = World::new();
    let unique = unique_while_running;
    world.create_unique("t1", unique("k1")).expect("new");
    let again = world.create_unique("t1", unique("k1")).expect("a retry");
    assert!(again.existed);
    let duplicate = Err(Rejection::Duplicate { id: id("t1") });
    assert_eq!(world.create_unique("t1", unique("k2")), duplicate);
    assert_eq!(world.create("q", vec![task("t1")]), [duplicate]);
}
