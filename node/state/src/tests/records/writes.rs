//! Transactions are atomic and idempotent.

use super::*;
use crate::model::{Changed, Links, TaskState, UniqueKey};

#[test]
fn a_write_puts_adds_and_deletes_together() {
    let mut world = World::new();
    world.done(vec![put("a", "1"), put("b", "2")]);
    let written = world
        .write(
            vec![is_at("c", 0)],
            vec![put("a", "new"), delete("b"), add("c", 3), add("d", -4)],
        )
        .expect("accepted");
    assert!(written.done);
    assert_eq!(written.added, [3, -4]);
    assert_eq!(world.value("a").as_deref(), Some("new"));
    assert_eq!(world.record("b"), None);
    assert_eq!(world.value("d").as_deref(), Some("-4"));
    assert_eq!(world.record("c").expect("there").revision, written.revision);
    assert_eq!(world.touched(), ["a", "b", "c", "d"]);
    world.check();
}

/// The second one expects the record as it was before the first.
#[test]
fn two_writes_of_one_key_in_one_entry_have_two_revisions() {
    let mut world = World::new();
    let revision = world.done(vec![put("a", "0")]);
    let writes = ["1", "2"].map(|value| {
        let conditions = vec![is_at("a", revision)];
        Command::Write(write(value, conditions, vec![put("a", value)]))
    });
    let outcomes = world.apply(writes.to_vec());
    let [Outcome::Written(Ok(first)), Outcome::Written(Ok(second))] = &outcomes[..] else {
        panic!("{outcomes:?}");
    };
    assert!(first.done && first.revision > revision);
    assert!(!second.done);
    assert_eq!(second.found, [world.record("a").expect("there")]);
    assert_eq!(second.found[0].revision, first.revision);
    assert_eq!(world.value("a").as_deref(), Some("1"));
}

#[test]
fn a_blocked_write_reports_the_blocking_records_and_changes_nothing() {
    let mut world = World::new();
    world.done(vec![put("a", "1"), put("n", "5")]);
    let capped = Effect::Add(Add {
        key: key("n"),
        by: 3,
        max: Some(7),
        ttl_ms: 0,
    });
    let conditions = vec![is_at("a", 0), is_at("gone", 7)];
    let written = world.write(conditions, vec![put("b", "2"), capped.clone()]);
    let written = written.expect("accepted");
    let found: Vec<&str> = written.found.iter().map(|one| one.key.as_str()).collect();
    assert_eq!((written.done, found), (false, vec!["a", "n"]));
    assert_eq!(world.record("b"), None);
    world.done(vec![add("n", -1)]);
    assert_eq!(world.write(vec![], vec![capped]).expect("done").added, [7]);
    // The maximum was lowered in the meantime, but decrementing still works.
    let less = Effect::Add(Add {
        key: key("n"),
        by: -1,
        max: Some(2),
        ttl_ms: 0,
    });
    assert_eq!(world.write(vec![], vec![less]).expect("done").added, [6]);
}

#[test]
fn an_add_needs_a_number_that_fits() {
    let mut world = World::new();
    world.done(vec![put("text", "five"), put("lines", " 5\n")]);
    world.done(vec![put("most", &i64::MAX.to_string())]);
    assert_eq!(
        world
            .write(vec![], vec![add("lines", 1)])
            .map(|written| written.added),
        Ok(vec![6])
    );
    for text in ["text", "most"] {
        let rejected = world.write(vec![], vec![delete("lines"), add(text, 1)]);
        let rejection = Rejection::NotANumber { key: key(text) };
        assert_eq!(rejected, rejected_at(WritePart::Effect(1), rejection));
    }
    assert!(world.record("lines").is_some(), "nothing was done");
}

#[test]
fn no_two_effects_name_the_same_record_or_task() {
    let mut world = World::new();
    let create = |queue: &str| create_effect(queue, task("t"), TaskOptions::default());
    let twice = [
        (vec![put("a", "1"), add("a", 1)], Changed::Record(key("a"))),
        (vec![create("q"), create("p")], Changed::Task(id("t"))),
    ];
    for (effects, what) in twice {
        let rejection = Rejection::ChangedTwice { what };
        let rejected = world.write(vec![], effects);
        assert_eq!(rejected, rejected_at(WritePart::Effect(1), rejection));
    }
    // A record and a task may have the same name.
    world.done(vec![put("t", "1"), create("q")]);
}

#[test]
fn a_retried_write_is_idempotent() {
    let mut world = World::new();
    let adds = write("r1", vec![], vec![add("n", 1), put("a", "1")]);
    let sums = write("r2", vec![], vec![add("a", 1), delete("gone")]);
    let taken = write("r3", vec![is_at("a", 0)], vec![put("a", "2")]);
    world.done(vec![put("a", "text")]);
    let responses = [&adds, &sums, &taken].map(|write| world.send(write));
    assert_eq!(
        responses[0].as_ref().map(|done| &done.added[..]),
        Ok(&[1][..])
    );
    assert_eq!(
        responses[1].as_ref().map(|done| &done.added[..]),
        Ok(&[2][..])
    );
    assert!(responses[2].as_ref().is_ok_and(|written| !written.done));
    world.done(vec![add("n", 10)]);
    // Another leader, which has loaded a snapshot.
    world.state = reload(&world.state);
    world.pass(60_000);
    assert_eq!(world.send(&adds), responses[0]);
    assert_eq!(world.send(&sums), responses[1]);
    assert_eq!(world.value("n").as_deref(), Some("11"));
    // The response shows what blocks the transaction now. Even if nothing does, it is not applied.
    assert!(
        world
            .send(&taken)
            .is_ok_and(|now| !now.done && now.found.len() == 1)
    );
    world.done(vec![delete("a")]);
    assert!(
        world
            .send(&taken)
            .is_ok_and(|now| !now.done && now.found.is_empty())
    );
    assert_eq!(world.record("a"), None);
    let other = write("r1", vec![], vec![add("n", 2)]);
    let reused = Rejection::RequestIdReused {
        request_id: "r1".into(),
    };
    assert_eq!(
        world.send(&other),
        Err(WriteRejection {
            at: None,
            rejection: reused
        })
    );
    let elsewhere = Write {
        namespace: name("other"),
        ..other.clone()
    };
    assert!(world.send(&elsewhere).is_ok_and(|written| written.done));
    world.pass(120_000);
    assert_eq!(
        world.send(&other).map(|written| written.added),
        Ok(vec![13]),
        "three minutes later the id is free"
    );
    world.check();
}

#[test]
fn a_rejected_write_is_never_applied_later() {
    let mut world = World::new();
    world.done(vec![put("a", "text")]);
    let rejected = write("r", vec![], vec![add("a", 1)]);
    let response = world.send(&rejected);
    assert!(response.is_err());
    world.done(vec![put("a", "1")]);
    assert_eq!(world.send(&rejected), response);
    assert_eq!(world.value("a").as_deref(), Some("1"));
}

#[test]
fn a_waiting_write_stores_only_its_final_outcome() {
    let mut world = World::new();
    world.done(vec![acquire("lock", "one", true)]);
    let last_try = write("r", vec![], vec![acquire("lock", "two", true)]);
    let waiting = Write {
        waits: true,
        ..last_try.clone()
    };
    let waits = WriteForecast::Waits(vec![key("lock")]);
    assert_eq!(world.state.forecast_write(&waiting), waits);
    assert!(world.send(&waiting).is_ok_and(|written| !written.done));
    assert_eq!(
        world.state.forecast_write(&waiting),
        waits,
        "not remembered"
    );
    assert!(world.send(&last_try).is_ok_and(|written| !written.done));
    world.pass(10_000);
    assert_eq!(
        world.state.forecast_write(&waiting),
        WriteForecast::Rejected
    );
    assert!(world.send(&waiting).is_ok_and(|written| !written.done));
    let again = write("r2", vec![], vec![acquire("lock", "two", true)]);
    assert_eq!(world.state.forecast_write(&again), WriteForecast::Done);
}

/// A record never returns to an earlier revision, so waiting is pointless.
#[test]
fn a_write_for_an_old_revision_does_not_wait() {
    let mut world = World::new();
    let revision = world.done(vec![put("a", "1")]);
    world.done(vec![put("a", "2")]);
    let would = |world: &World, conditions| {
        let write = write("r", conditions, vec![put("b", "")]);
        world.state.forecast_write(&write)
    };
    assert_eq!(
        would(&world, vec![is_at("a", revision)]),
        WriteForecast::Rejected
    );
    let waits = WriteForecast::Waits(vec![key("a")]);
    assert_eq!(would(&world, vec![is_at("a", 0)]), waits);
    assert_eq!(would(&world, vec![is_at("b", 0)]), WriteForecast::Done);
}

#[test]
fn records_and_tasks_change_together_or_not_at_all() {
    let mut world = World::new();
    let create = |text: &str| create_effect("q", task(text), TaskOptions::default());
    world.done(vec![put("cursor", "1"), create("a"), create("b")]);
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    let settle = |text: &str, token| settle_effect(text, token, complete());
    let next = |effect| vec![put("cursor", "2"), create("next"), effect];
    let rejected = world.write(vec![], next(settle("b", token)));
    let lost = |text: &str| Rejection::LeaseLost { id: id(text) };
    assert_eq!(rejected, rejected_at(WritePart::Effect(2), lost("b")));
    assert_eq!(world.get("next"), None);
    assert_eq!(world.value("cursor").as_deref(), Some("1"));
    world.check();

    world.done(next(settle("a", token)));
    assert!(world.get("a").is_some_and(|task| task.finished_ms > 0));
    assert!(world.get("next").is_some());
    // Under another request id, the effects would be applied twice.
    let again = world.write(vec![], vec![add("n", 1), settle("a", token)]);
    assert_eq!(again, rejected_at(WritePart::Effect(1), lost("a")));
    let again = world.write(vec![], vec![create("next")]);
    let duplicate = Rejection::Duplicate { id: id("next") };
    assert_eq!(again, rejected_at(WritePart::Effect(0), duplicate));
    let of_task = |text: &str, token| {
        let (id, token) = (id(text), token);
        Condition::Lease(HeldLease::Task { id, token })
    };
    let stale = world.write(vec![of_task("a", token)], vec![add("n", 1)]);
    assert_eq!(stale, rejected_at(WritePart::Condition(0), lost("a")));
    let token = world.claim(claim_of(&["q"], "d", 1)).remove(0).token;
    let mine = world.write(vec![of_task("b", token)], vec![add("n", 1)]);
    assert!(mine.is_ok_and(|written| written.done));
    world.check();
}

#[test]
fn a_write_passes_a_unique_key_on_from_the_task_that_it_finishes() {
    let mut world = World::new();
    let create = |text: &str| {
        create_effect(
            "q",
            task(text),
            Some(unique_while_running("nightly")).into(),
        )
    };
    let twice = world.write(vec![], vec![create("a"), create("b")]);
    let what = Changed::UniqueKey("nightly".into());
    assert_eq!(
        twice,
        rejected_at(WritePart::Effect(1), Rejection::ChangedTwice { what })
    );
    world.done(vec![create("a")]);
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world.done(vec![create("b")]);
    assert_eq!(world.get("b"), None, "the running task holds the key");
    let settle = settle_effect("a", token, complete());
    world.done(vec![create("b"), settle]);
    assert!(world.get("b").is_some());
    world.check();
}

/// The worker's lease has expired, and nobody else has claimed the task yet.
fn late_worker() -> (World, Token) {
    let mut world = World::new();
    world.done(vec![create_unique("late", false)]);
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world.pass(30_000);
    let state = world.state_of("late");
    assert_eq!(state, Some(TaskState::Retryable));
    (world, token)
}

fn create_unique(text: &str, running: bool) -> Effect {
    create_effect(
        "q",
        task(text),
        Some(UniqueKey {
            key: "k".into(),
            running,
            replace: true,
        })
        .into(),
    )
}

/// Otherwise the task would continue without its payload.
#[test]
fn a_write_does_not_replace_a_task_that_it_holds() {
    let settle = |token, action| settle_effect("late", token, action);
    let extend = |token| {
        Effect::Extend(ExtendLease {
            held: HeldLease::Task {
                id: id("late"),
                token,
            },
            lease_ms: 0,
        })
    };
    let (mut world, token) = late_worker();
    let condition = Condition::Lease(HeldLease::Task {
        id: id("late"),
        token,
    });
    let next = world.write(vec![condition], vec![create_unique("next", false)]);
    assert!(next.is_ok_and(|written| written.done));
    world.extend("late", token, 0).expect("not replaced");
    world.check();
    let uses = [
        extend(token),
        settle(token, fail()),
        settle(token, SettleAction::Release),
    ];
    for of_lease in uses {
        for is_first in [true, false] {
            let (mut world, _) = late_worker();
            let mut effects = vec![create_unique("next", false), of_lease.clone()];
            if is_first {
                effects.reverse();
            }
            world.done(effects);
            let late = world.get("late").expect("there");
            assert_eq!(late.finished_ms, 0, "{of_lease:?}");
            assert!(world.get("next").is_some());
            world.check();
        }
        let (mut world, _) = late_worker();
        world.done(vec![create_unique("next", true), of_lease]);
        assert_eq!(world.message("late").finished_ms, 0);
        assert_eq!(world.get("next"), None, "the held task counts as running");
        world.check();
    }
}

#[test]
fn a_write_of_a_late_worker_waits_like_any_other() {
    let (mut world, token) = late_worker();
    world.done(vec![acquire("lock", "other", true)]);
    let id = id("late");
    let mine = vec![Condition::Lease(HeldLease::Task { id, token })];
    let write = write("r", mine, vec![acquire("lock", "me", true)]);
    let waits = WriteForecast::Waits(vec![key("lock")]);
    assert_eq!(world.state.forecast_write(&write), waits);
}

/// The task that has the key does the work, so the record must not wait for it.
#[test]
fn a_write_succeeds_if_another_task_holds_the_unique_key() {
    let mut world = World::new();
    let index = |text: &str| create_effect("q", task(text), Some(unique_key("index")).into());
    world.done(vec![put("page", "1"), index("t1")]);
    world.done(vec![put("page", "2"), index("t2")]);
    assert_eq!(world.value("page").as_deref(), Some("2"));
    assert_eq!(world.state.task_rows(), 1);
    // A repeat of the first transaction under another request id would write the old page again.
    let again = world.write(vec![], vec![put("page", "1"), index("t1")]);
    let duplicate = Rejection::Duplicate { id: id("t1") };
    assert_eq!(again, rejected_at(WritePart::Effect(1), duplicate));
    // A step needs its key.
    let links = Links {
        group: "".into(),
        parent: Some(id("t3")),
    };
    let child = create_effect("q", task("child"), (None, links).into());
    let rejected = world.write(vec![], vec![index("t3"), child]);
    let taken = Rejection::Duplicate { id: id("t1") };
    assert_eq!(rejected, rejected_at(WritePart::Effect(0), taken));
    world.check();
}
