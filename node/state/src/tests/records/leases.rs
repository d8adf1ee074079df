//! Record leases: one holder at a time, and only the holder may change the record.

use super::*;

#[test]
fn a_leased_record_changes_only_under_its_lease() {
    let mut world = World::new();
    world.done(vec![put("a", "1")]);
    let first = world.done(vec![acquire("a", "one", false)]);
    let record = world.record("a").expect("there");
    assert_eq!(
        (&*record.holder, record.lease_token, record.lease_ms),
        ("one", first, 10_000)
    );
    for effect in [put("a", "2"), delete("a"), acquire("a", "one", false)] {
        let written = world.write(vec![], vec![effect]).expect("accepted");
        assert_eq!(
            (written.done, &written.found[..]),
            (false, &[record.clone()][..])
        );
    }
    let mine = || vec![Condition::Lease(held("a", first))];
    assert!(world.write(mine(), vec![put("a", "2")]).expect("done").done);
    let record = world.record("a").expect("there");
    assert_eq!((&*record.value, record.lease_token), (&b"2"[..], first));

    // The lease expires, and another holder acquires it.
    world.pass(10_000);
    let second = world.done(vec![acquire("a", "two", false)]);
    assert!(second > first);
    let lost = Rejection::RecordLeaseLost { key: key("a") };
    let stale = world.write(mine(), vec![put("a", "3")]);
    assert_eq!(stale, rejected_at(WritePart::Condition(0), lost));
    assert_eq!(world.value("a").as_deref(), Some("2"), "handed over");
    world.check();
}

/// Adds 2 to a key that an ephemeral lease has created.
pub fn value_of_a_lock_after_add(mut world: World) -> Option<String> {
    let token = world.done(vec![acquire("a", "me", true)]);
    let mine = vec![Condition::Lease(held("a", token))];
    world.write(mine, vec![add("a", 2)]).ok()?;
    world.value("a")
}

#[test]
fn a_lock_without_a_value_counts_as_0() {
    assert_eq!(
        value_of_a_lock_after_add(World::new()).as_deref(),
        Some("2")
    );
}

#[test]
fn a_lease_ends_with_or_without_its_record() {
    for ephemeral in [false, true] {
        let mut world = World::new();
        for runs_out in [false, true] {
            world.done(vec![put("a", "1")]);
            let token = world.done(vec![acquire("a", "me", ephemeral)]);
            world.touched();
            match runs_out {
                true => world.pass(10_000),
                false => {
                    let token = Token(token);
                    let key = key("a");
                    _ = world.done(vec![Effect::Release(Release { key, token })]);
                }
            }
            assert_eq!(world.touched(), ["a"]);
            let left = world.record("a");
            assert_eq!(left.is_none(), ephemeral);
            assert!(left.is_none_or(|left| left.holder.is_empty() && left.revision > token));
            let key = key("a");
            let token = Token(token);
            let again = world.write(vec![], vec![Effect::Release(Release { key, token })]);
            assert!(matches!(
                again.unwrap_err().rejection,
                Rejection::RecordLeaseLost { .. }
            ));
            world.check();
        }
    }
}

#[test]
fn an_extended_lease_changes_no_revision_and_wakes_nobody() {
    let mut world = World::new();
    let token = world.done(vec![acquire("a", "me", false)]);
    world.touched();
    let extend = |lease_ms| {
        Effect::Extend(ExtendLease {
            held: held("a", token),
            lease_ms,
        })
    };
    world.pass(9_000);
    world.done(vec![extend(0)]);
    assert_eq!(
        world.record("a").map(|record| record.lease_ms),
        Some(10_000)
    );
    world.done(vec![extend(500)]);
    let record = world.record("a").expect("there");
    assert_eq!((record.lease_ms, record.revision), (500, token));
    assert_eq!(world.touched(), [""; 0]);
    world.pass(500);
    let late = world.write(vec![], vec![extend(0)]);
    let lost = Rejection::RecordLeaseLost { key: key("a") };
    assert_eq!(late, rejected_at(WritePart::Effect(0), lost));
    world.check();
}

#[test]
fn one_entry_gives_a_lock_to_one_of_its_writes() {
    let mut world = World::new();
    let writes = ["one", "two", "three"]
        .map(|holder| Command::Write(write(holder, vec![], vec![acquire("lock", holder, true)])));
    let outcomes = world.apply(writes.to_vec());
    let done = outcomes.iter().map(|outcome| match outcome {
        Outcome::Written(Ok(written)) => written.done,
        other => panic!("{other:?}"),
    });
    assert_eq!(done.collect::<Vec<_>>(), [true, false, false]);
}

/// A lock on a missing key leaves no record behind, and a missing value differs from an empty one.
#[test]
fn a_lock_alone_makes_no_record() {
    let mut world = World::new();
    let token = world.done(vec![acquire("a", "me", false)]);
    let (key, token) = (key("a"), Token(token));
    assert!(
        world
            .record("a")
            .is_some_and(|record| record.holder == "me")
    );
    world.done(vec![Effect::Release(Release { key, token })]);
    assert_eq!(world.record("a"), None);

    let token = world.done(vec![acquire("n", "me", false)]);
    let mine = vec![Condition::Lease(held("n", token))];
    let written = world.write(mine, vec![add("n", 3)]).expect("a number");
    assert_eq!((written.done, written.added), (true, vec![3]));
    world.pass(10_000);
    assert_eq!(world.value("n").as_deref(), Some("3"), "the sum stays");

    world.done(vec![put("empty", "")]);
    let rejected = world.write(vec![], vec![add("empty", 1)]);
    assert!(matches!(
        rejected.unwrap_err().rejection,
        Rejection::NotANumber { .. }
    ));
    world.done(vec![acquire("empty", "me", false)]);
    world.pass(10_000);
    assert_eq!(world.value("empty").as_deref(), Some(""));
    world.check();
}
