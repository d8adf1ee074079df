//! What a transaction needs room for.

use super::*;
use crate::model::LimitKind;

#[test]
fn a_stored_rejection_counts_the_size_of_its_task_id() {
    let mut world = World::new();
    let text = "x".repeat(limits::TASK_ID_BYTES_MAX);
    let settle = settle_effect(&text, Token(1), complete());
    let rejected = world.write(vec![], vec![settle]);
    let missing = Rejection::TaskNotFound { id: id(&text) };
    assert_eq!(rejected, rejected_at(WritePart::Effect(0), missing));
    let bytes = world.state.record_index.recent_writes.bytes();
    assert!(bytes >= limits::WRITE_ROW_BYTES + text.len() as u64);
}

#[test]
fn the_tasks_of_a_write_must_fit_in_together() {
    let mut world = World::new();
    world.one(budgets(1 << 20, 1 << 20));
    let create = |text: &str| {
        let payload = vec![0; 400 << 10].into();
        create_effect(
            "q",
            NewTask {
                payload,
                ..task(text)
            },
            TaskOptions::default(),
        )
    };
    let rejected = world
        .write(vec![], ["a", "b", "c"].map(create).into())
        .unwrap_err();
    assert!(
        matches!(rejected.rejection, Rejection::NoSpace(_)),
        "{rejected:?}"
    );
    assert_eq!(world.state.task_rows(), 0);
    world.done(["a", "b"].map(create).into());
    world.check();
}

#[test]
fn a_write_cannot_exceed_the_number_of_namespaces() {
    let mut world = World::with(Limits {
        namespaces_max: 1,
        ..Limits::default()
    });
    world.done(vec![put("a", "")]);
    let create = create_effect("q", task("t"), TaskOptions::default());
    for (request_id, effect) in [("r", put("a", "")), ("s", create)] {
        let elsewhere = Write {
            namespace: name("other"),
            ..write(request_id, vec![], vec![effect])
        };
        let (limit, max) = (LimitKind::Namespaces, 1);
        assert_eq!(
            world.send(&elsewhere),
            rejected_at(WritePart::Effect(0), Rejection::AtLimit { limit, max })
        );
    }
    world.check();
}
