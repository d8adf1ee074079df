//! Tests whose history is evicted, and in which order.

use super::*;
use crate::testing::records::delete;

/// Floods one queue with results, one every `interval_ms`. Returns whether an old result in another queue of its
/// namespace is kept.
pub fn flood_beside_old_tasks(mut world: World, interval_ms: u64) -> bool {
    let dead = world.client("quiet").run(failure_of(2_000, true));
    let done = world.client("quiet").run(result_of(2_000));
    let beside = world.client("busy").in_queue("small").run(result_of(2_000));
    world.pass(3_600_000);
    let flood: Vec<TaskId> = (0..100)
        .map(|_| {
            world.pass(interval_ms);
            world.client("busy").run(result_of(60_000))
        })
        .collect();

    assert_eq!(world.client("quiet").get(&dead).unwrap().error.len(), 2_000);
    assert!(world.client("quiet").get(&done).is_some());
    let is_kept = world.client("busy").get(&beside).is_some();
    let kept: Vec<bool> = flood
        .iter()
        .map(|id| world.client("busy").get(id).is_some())
        .collect();
    assert!(kept.is_sorted() && kept[99], "the oldest go first");
    let gone = kept.iter().filter(|kept| !**kept).count() as u64;
    let evicted = gone + u64::from(!is_kept);
    assert_eq!((world.evicted(Evicted::Tasks), gone), (evicted, 84));
    assert_eq!(
        Vec::from_iter(world.state.evictions()),
        [(Some(name("busy")), [evicted, 0, 0, 0])]
    );
    assert!(world.state.total_bytes(Resource::Memory) <= BUDGET);
    world.check();
    is_kept
}

#[test]
fn history_is_evicted_from_whoever_has_most() {
    assert!(flood_beside_old_tasks(world(), 10_000));
}

/// A caller that lost its response retries, and must find the result.
#[test]
fn a_namespace_loses_its_recent_tasks_last_in_all_its_queues() {
    assert!(!flood_beside_old_tasks(world(), 0));
}

#[test]
fn old_tasks_go_first_then_errors_then_young_tasks() {
    let mut world = world();
    let old = world.client("a").run(result_of(50_000));
    world.pass(60_000);
    let mut client = world.client("a");
    let young = client.run(result_of(50_000));
    let failed: Vec<TaskId> = (0..10)
        .map(|_| client.run(failure_of(4_000, false)))
        .collect();
    let mut losses = Vec::new();
    for _ in 0..200 {
        client.run(result_of(5_000));
        let error = client
            .get(&failed[9])
            .expect("an unfinished task stays")
            .error;
        losses.push([
            client.get(&old).is_none(),
            error == "é".repeat(14) + "…",
            client.get(&young).is_none(),
        ]);
    }
    losses.dedup();
    assert_eq!(
        losses,
        [
            [false; 3],
            [true, false, false],
            [true, true, false],
            [true; 3]
        ]
    );
    assert_eq!(
        world.evicted(Evicted::Errors),
        20,
        "ten histories and ten texts"
    );
    world.check();
}

#[test]
fn tombstones_give_way_to_new_tasks() {
    let mut world = world();
    let mut client = world.client("a");
    let keys: Vec<String> = (0..900).map(|number| format!("{number:0500}")).collect();
    client
        .write(keys.iter().map(|key| put(key, "")).collect())
        .unwrap();
    client
        .write(keys.iter().map(|key| delete(key)).collect())
        .unwrap();
    assert_eq!(world.client("b").fill(plain()).largest.1 >> 10, 893);
    let left = world.state.tables().records.tombstones.len() as u64;
    assert!(
        left < 200 && world.evicted(Evicted::Tombstones) == 900 - left,
        "{left}"
    );
    world.check();
}

/// Fills a store with history, and then gives it budgets below its size.
pub fn shrink_below_the_history(mut world: World) {
    for _ in 0..1_000 {
        world.client("a").run(result_of(3_000));
    }
    let before = world.state.total_bytes(Resource::Memory);
    world.one(budgets(BUDGET, 8 * BUDGET));
    world.state = reload(&world.state);
    world.pass(3_600_000);
    world.client("b").run(complete());
    assert!(before > 3 * BUDGET && world.state.task_rows() == 1_001);

    for _ in 0..100 {
        world.client("a").run(result_of(3_000));
    }
    assert!((100..250).contains(&world.evicted(Evicted::Tasks)));
    for _ in 0..1_500 {
        world.client("a").run(result_of(3_000));
    }
    assert!(world.state.total_bytes(Resource::Memory) <= BUDGET);
    world.check();
}

#[test]
fn a_store_above_a_lowered_budget_loses_history_only_as_it_is_written() {
    shrink_below_the_history(World::new());
}

#[test]
fn results_stay_readable_while_an_overfull_store_drains() {
    let mut world = world();
    let mut client = world.client("a");
    client.fill(plain());
    client.world.one(budgets(BUDGET / 2, 8 * BUDGET));
    for _ in 0..200 {
        let lease = client.claim(1).remove(0);
        client.settle(&lease, result_of(2_000)).unwrap();
        assert!(client.get(&lease.id).is_some());
    }
    assert!(world.evicted(Evicted::Tasks) > 100);
}
