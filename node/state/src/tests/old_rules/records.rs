//! Records and transactions.

use super::*;
use crate::commands::{Effect, ExtendLease, Release, Write};
use crate::model::{CreateEffect, Level, TaskOptions, WritePart, WriteRejection};
use crate::testing::records::*;
use crate::tests::records::rejected_at;

/// The effect of feature level 2, in place of the shared helper.
fn create_effect(queue: &str, task: NewTask, options: TaskOptions) -> Effect {
    Effect::Create(CreateEffect {
        queue: name(queue),
        new: (task, options).into(),
    })
}

fn is_full(response: TransactionResult, position: u32, what: &str) -> bool {
    match response {
        Err(WriteRejection {
            at: Some(WritePart::Effect(at)),
            rejection: Rejection::Full { bound },
        }) => at == position && bound.contains(what),
        _ => false,
    }
}

#[test]
fn a_full_store_rejects_only_new_records() {
    let mut world = World::at_level(
        2,
        Limits {
            records_max: 3,
            ..Limits::default()
        },
    );
    let lock = world.done(vec![
        put("a", "1"),
        put("n", "1"),
        acquire("lock", "me", true),
    ]);
    let create = create_effect("q", task("t"), TaskOptions::default());
    for effect in [put("b", ""), add("b", 1), acquire("b", "me", true)] {
        let response = world.write(vec![], vec![create.clone(), effect]);
        assert!(is_full(response, 1, "3 records"));
    }
    assert_eq!(world.get("t"), None, "nothing was done");
    let (held, token) = (held("lock", lock), Token(lock));
    world.done(vec![put("a", "2"), add("n", 1)]);
    world.done(vec![
        acquire("a", "me", false),
        Effect::Extend(ExtendLease { held, lease_ms: 0 }),
    ]);
    let key = key("lock");
    world.done(vec![Effect::Release(Release { key, token })]);
    world.done(vec![put("b", "")]);
    // The transaction frees the space for the record that it adds.
    world.done(vec![put("c", ""), delete("b")]);
    let response = world.write(vec![], vec![delete("n"), put("d", ""), put("e", "")]);
    assert!(is_full(response, 2, "3 records"));
    world.check();
}

#[test]
fn keys_and_values_share_one_size_limit() {
    let mut world = World::at_level(
        2,
        Limits {
            records_bytes_max: 10,
            ..Limits::default()
        },
    );
    world.done(vec![put("a", "1234"), put("b", "1234")]);
    assert!(is_full(
        world.write(vec![], vec![put("a", "12345")]),
        0,
        "10 bytes"
    ));
    world.done(vec![put("a", "123"), put("b", "12345")]);
    world.done(vec![delete("a")]);
    world.done(vec![put("c", "123")]);
    world.check();
}

#[test]
fn the_tasks_of_a_write_must_fit_in_together() {
    let mut world = World::at_level(
        2,
        Limits {
            task_rows_max: 2,
            queues_max: 2,
            namespaces_max: 1,
            ..Limits::default()
        },
    );
    let create = |queue: &str, text: &str| create_effect(queue, task(text), TaskOptions::default());
    let three = vec![create("q", "a"), create("q", "b"), create("q", "c")];
    assert!(is_full(world.write(vec![], three), 2, "2 tasks"));
    world.done(vec![create("q", "a")]);
    let elsewhere = Write {
        namespace: name("other"),
        ..write("r", vec![], vec![put("a", "")])
    };
    assert!(is_full(world.send(&elsewhere), 0, "1 namespaces"));
    let elsewhere = Write {
        namespace: name("other"),
        ..write("s", vec![], vec![create("q", "b")])
    };
    assert!(is_full(world.send(&elsewhere), 0, "1 namespaces"));
    world.check();
}

#[test]
fn the_last_eighth_of_recent_writes_is_reserved_for_cleanup() {
    let mut world = World::at_level(
        2,
        Limits {
            writes_bytes_max: 8 * limits::WRITE_ROW_BYTES,
            ..Limits::default()
        },
    );
    let is_over = |response: TransactionResult| {
        matches!(
            response,
            Err(WriteRejection {
                at: None,
                rejection: Rejection::Quota { .. }
            })
        )
    };
    for _ in 0..7 {
        world.done(vec![put("a", "1")]);
    }
    let put = write("put", vec![], vec![put("a", "2")]);
    assert!(is_over(world.send(&put)));
    world.done(vec![delete("a")]);
    assert!(is_over(world.write(vec![], vec![delete("a")])));
    world.pass(180_000);
    assert!(world.send(&put).is_ok_and(|written| written.done));
    world.check();
}

#[test]
fn a_write_is_rejected_at_level_1() {
    let mut world = at(1);
    let hash = world.state.hash();
    let rejected = world.write(vec![], vec![put("a", "1")]);
    let rejection = Rejection::FeatureNotActive { level: Level(2) };
    assert_eq!(
        rejected,
        Err(WriteRejection {
            at: None,
            rejection
        })
    );
    assert_ne!(world.state.hash(), hash, "the entry counts");
    assert_eq!(world.state.tables().records.rows().count(), 0);
    assert_eq!(world.state.revision(), Token::new(1, world.index).0);
}

#[test]
fn a_conflict_between_effects_is_stored_as_a_text_up_to_level_4() {
    let mut world = at(4);
    let create = |text: &str| create_effect("q", task(text), Some(unique_key("nightly")).into());
    let twice = [
        (vec![put("a", "1"), add("a", 1)], "record a"),
        (vec![create("t"), create("t")], "task t"),
        (vec![create("a"), create("b")], "unique key nightly"),
    ];
    for (effects, what) in twice {
        let message = format!("an effect before it names {what}, too");
        let rejection = Rejection::Contradiction { message };
        assert_eq!(
            world.write(vec![], effects),
            rejected_at(WritePart::Effect(1), rejection)
        );
    }
}

#[test]
fn a_taken_unique_key_rejects_the_transaction_up_to_level_4() {
    let mut world = at(4);
    let create = |text: &str| create_effect("q", task(text), Some(unique_key("k")).into());
    world.done(vec![create("a")]);
    let duplicate = Rejection::Duplicate { id: id("a") };
    assert_eq!(
        world.write(vec![], vec![create("b")]),
        rejected_at(WritePart::Effect(0), duplicate)
    );
}

#[test]
fn a_lock_leaves_an_empty_record_up_to_level_4() {
    let values = [4, 5].map(|level| {
        let mut world = at(level);
        world.done(vec![acquire("lock", "me", false)]);
        world.pass(10_000);
        world.value("lock")
    });
    assert_eq!(values, [Some(String::new()), None]);
}

#[test]
fn a_restore_adds_no_record_rows_at_level_1() {
    let mut world = at(1);
    world.create("q", vec![task("t")]);
    world.rewrite();
    assert_eq!(world.state.tables().records.rows().count(), 0);
    world.check();
}

#[test]
fn an_ephemeral_lock_is_not_a_number_up_to_level_10() {
    assert_eq!(
        crate::tests::records::leases::value_of_a_lock_after_add(at(10)),
        None
    );
}
