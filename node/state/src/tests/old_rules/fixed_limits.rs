//! The store-wide limits of a store without budgets.

use limits::ERROR_OVERHEAD_BYTES;
use prost::Message;

use super::*;
use crate::model::TaskState;
use crate::tests::errors;
use crate::tests::retries::{claim, create, dead_letter};
use crate::tests::schedules::{hourly, set, tick_waits_for_room};

#[test]
fn a_full_store_rejects_creates_but_still_settles() {
    let limits = Limits {
        payloads_bytes_max: 10,
        ..Limits::default()
    };
    let mut world = World::at_level(1, limits);
    world
        .create_one(task("0123456789"))
        .expect("it fits exactly");
    let full = Err(Rejection::Full {
        bound: "10 bytes of payloads in the store".into(),
    });
    assert_eq!(world.create("q", vec![task("a")]), [full]);
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world
        .settle("0123456789", token, complete())
        .expect("settles go on");
    world
        .create_one(task("a"))
        .expect("the payload's space was freed");
    world.check();
}

#[test]
fn finished_tasks_are_evicted_for_new_ones() {
    let few_rows = Limits {
        task_rows_max: 16,
        ..Limits::default()
    };
    let few_results = Limits {
        results_bytes_max: 64,
        ..Limits::default()
    };
    for limits in [few_rows, few_results] {
        let mut world = World::at_level(1, limits);
        for n in 0..100 {
            let (queue, id) = (["q", "r"][n % 2], format!("t-{n}"));
            let created = world.create(queue, vec![task(&id)]).remove(0);
            created.expect("older finished tasks were evicted");
            let token = world.claim(claim_of(&[queue], &id, 1)).remove(0).token;
            world.settle(&id, token, complete()).expect("settled");
            // A worker that lost its response retries within a minute, and must find the result.
            let again = world.settle(&id, token, complete());
            again.expect("its row is there");
            world.pass(10_000);
        }
        let kept = |id: &str| {
            world
                .state
                .get(&name("ns"), &TaskId::parse(id).expect("an id"))
        };
        assert!(kept("t-99").is_some() && kept("t-90").is_some() && kept("t-80").is_none());
        world.check();
    }
}

#[test]
fn tasks_queues_and_results_are_limited() {
    let mut rows = World::at_level(
        1,
        Limits {
            task_rows_max: 1,
            ..Limits::default()
        },
    );
    let mut queues = World::at_level(
        1,
        Limits {
            queues_max: 1,
            ..Limits::default()
        },
    );
    let mut results = World::at_level(
        1,
        Limits {
            results_bytes_max: 4,
            ..Limits::default()
        },
    );
    for world in [&mut rows, &mut queues, &mut results] {
        world.create_one(task("a")).expect("within the limits");
    }
    assert!(matches!(
        rows.create("q", vec![task("b")])[..],
        [Err(Rejection::Full { .. })]
    ));
    assert!(matches!(
        queues.create("p", vec![task("b")])[..],
        [Err(Rejection::Full { .. })]
    ));
    let token = results.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    results.settle("a", token, complete()).expect("settled");
    assert!(matches!(
        results.create("q", vec![task("b")])[..],
        [Err(Rejection::Full { .. })]
    ));
    results.pass(24 * 3_600_000);
    results
        .create_one(task("b"))
        .expect("the result went with its row");
}

#[test]
fn errors_of_tasks_that_stay_cannot_fill_the_store() {
    let mut world = World::at_level(
        1,
        Limits {
            results_bytes_max: 8_192,
            ..Limits::default()
        },
    );
    let mut kept = Vec::new();
    for id in ["a", "b"] {
        world.create_one(task(id)).expect("within the limits");
        let token = world.claim(claim_of(&["q"], id, 1)).remove(0).token;
        let action = SettleAction::Fail {
            error: "ä".repeat(2_100),
            retry_after_ms: None,
            discard: false,
        };
        world.settle(id, token, action).expect("settled");
        kept.push(world.get(id).expect("it stays").error.len());
    }
    assert_eq!(kept, [4_200, 32]);
}

#[test]
fn payloads_of_discarded_tasks_are_evicted_oldest_first() {
    let mut world = World::at_level(
        2,
        Limits {
            payloads_bytes_max: 10,
            ..Limits::default()
        },
    );
    for text in ["four", "five5"] {
        dead_letter(&mut world, text);
        world.pass(1_000);
    }
    assert_eq!(world.state.payload_bytes(), 9);
    assert_eq!(world.state.unfinished_payload_bytes(), 0);
    create(&mut world, "x");
    assert_eq!(world.payloads.len(), 3, "no eviction was needed");
    create(&mut world, "abc");
    assert_eq!(
        world.act("four", Action::Run),
        Err(Rejection::PayloadGone { id: id("four") })
    );
    assert_eq!(world.state_of("four"), Some(TaskState::Discarded));
    world.check();
    world
        .act("five5", Action::Run)
        .expect("the younger one kept its payload");
    let full = world.create_one(task("yz"));
    assert!(matches!(full, Err(Rejection::Full { .. })), "{full:?}");
}

#[test]
fn a_full_store_deletes_completed_tasks_before_discarded_ones() {
    let mut world = World::at_level(
        2,
        Limits {
            task_rows_max: 32,
            ..Limits::default()
        },
    );
    dead_letter(&mut world, "dead");
    for n in 0..100 {
        let text = format!("t{n}");
        create(&mut world, &text);
        let token = claim(&mut world, &text);
        world.settle(&text, token, complete()).expect("settled");
        world.pass(10_000);
    }
    assert_eq!(world.state_of("dead"), Some(TaskState::Discarded));
    for n in 0..60 {
        dead_letter(&mut world, &format!("d{n}"));
        world.pass(10_000);
    }
    assert_eq!(world.state_of("dead"), None, "then the oldest goes");
    world.check();
}

/// A caller that lost its response retries the create, and the task must not run twice.
#[test]
fn a_store_full_of_discarded_tasks_keeps_new_results_for_a_minute() {
    let mut world = World::at_level(
        2,
        Limits {
            task_rows_max: 32,
            ..Limits::default()
        },
    );
    for n in 0..32 {
        dead_letter(&mut world, &format!("d{n}"));
        world.pass(10_000);
    }
    for n in 0..20 {
        let text = format!("t{n}");
        create(&mut world, &text);
        let token = claim(&mut world, &text);
        world.settle(&text, token, complete()).expect("settled");
        for _ in 0..2 {
            world.pass(10_000);
            assert_eq!(world.state_of(&text), Some(TaskState::Completed));
        }
    }
    world.check();
}

#[test]
fn the_oldest_tasks_lose_their_errors_in_a_store_that_has_too_many() {
    let mut world = World::at_level(
        4,
        Limits {
            errors_bytes_max: 3 * ERROR_OVERHEAD_BYTES,
            ..Limits::default()
        },
    );
    let texts = ["a", "b", "c", "d"];
    for text in texts {
        errors::create(&mut world, text);
        errors::end(&mut world, text, discard());
    }
    assert_eq!(
        texts.map(|text| errors::errors(&world, text).len()),
        [0, 1, 1, 1]
    );
    assert_eq!(world.get("a").expect("there").error, "never");
}

#[test]
fn a_full_store_creates_the_task_of_a_tick_once_there_is_room() {
    let limits = Limits {
        payloads_bytes_max: 10,
        ..Limits::default()
    };
    tick_waits_for_room(World::at_level(3, limits), 10);
}

#[test]
fn schedules_are_limited_in_number_and_size() {
    let bytes = hourly("a").encode_to_vec().len() as u64 + 1;
    let limits = Limits {
        schedules_max: 3,
        schedules_bytes_max: 3 * bytes,
        ..Limits::default()
    };
    let mut world = World::at_level(3, limits);
    for name in ["a", "b", "d"] {
        world.schedule(set(name, hourly("a"), 5)).expect("set");
    }
    let full = |bound: &str| {
        Err(Rejection::Full {
            bound: bound.into(),
        })
    };
    assert_eq!(
        world.schedule(set("c", hourly("a"), 5)),
        full("3 schedules in the store")
    );
    assert_eq!(
        world.schedule(set("a", hourly(&"a".repeat(99)), 5)),
        full(&format!("{} bytes of schedules in the store", 3 * bytes))
    );
    world.schedule(set("a", hourly(""), 5)).expect("smaller");
}
