//! A full store rejects only what would make it fuller.

use super::*;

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
    let mut world = World::of_records_with(Limits {
        records_max: 3,
        ..Limits::default()
    });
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
    let mut world = World::of_records_with(Limits {
        records_bytes_max: 10,
        ..Limits::default()
    });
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
    let mut world = World::of_records_with(Limits {
        task_rows_max: 2,
        queues_max: 2,
        namespaces_max: 1,
        ..Limits::default()
    });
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
    let mut world = World::of_records_with(Limits {
        writes_bytes_max: 8 * limits::WRITE_ROW_BYTES,
        ..Limits::default()
    });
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
fn a_stored_rejection_counts_the_size_of_its_task_id() {
    let mut world = World::of_records();
    let text = "x".repeat(limits::TASK_ID_BYTES_MAX);
    let settle = settle_effect(&text, Token(1), complete());
    let rejected = world.write(vec![], vec![settle]);
    let missing = Rejection::TaskNotFound { id: id(&text) };
    assert_eq!(rejected, rejected_at(WritePart::Effect(0), missing));
    let bytes = world.state.record_index.recent_writes.bytes();
    assert!(bytes >= limits::WRITE_ROW_BYTES + text.len() as u64);
}
