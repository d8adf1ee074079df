//! Records in a later incarnation, after a restore or quorum loss.

use super::*;
use crate::query::Compacted;

#[test]
fn records_stay_and_leases_end() {
    let mut world = World::new();
    let kept = world.done(vec![put("a", "1"), put("lock", "1")]);
    let token = world.done(vec![
        put("b", "1"),
        acquire("lock", "me", false),
        acquire("member", "me", true),
        acquire("no-value", "me", false),
    ]);
    let adds = write("r", vec![], vec![add("n", 1)]);
    let response = world.send(&adds);
    world.done(vec![delete("b")]);
    let before = world.state.revision();
    world.rewrite();
    world.check();
    assert_eq!(world.record("a").map(|record| record.revision), Some(kept));
    assert_eq!(world.record("member"), None);
    assert_eq!(world.record("no-value"), None);
    let lock = world.record("lock").expect("kept");
    assert_eq!((&*lock.holder, lock.revision), ("", world.state.revision()));
    assert!(world.state.revision() > before);
    let stale = vec![Condition::Lease(held("lock", token))];
    assert!(world.write(stale, vec![put("a", "2")]).is_err());
    assert!(world.done(vec![acquire("lock", "other", false)]) > token);
    assert_eq!(world.send(&adds), response, "an add is done once here, too");
    world.check();
}

/// A restore may have undone changes that a watcher saw, so it cannot resume.
#[test]
fn watchers_must_relist() {
    let mut world = World::new();
    let first = world.done(vec![put("a", "1"), put("b", "1")]);
    world.done(vec![delete("b")]);
    let before = world.state.revision();
    world.rewrite();
    for after in [0, first, before] {
        assert_eq!(world.changes("", after), Err(Compacted));
    }
    let listed = world.state.revision();
    assert_eq!(world.changes("", listed), Ok(vec![]));
    world.done(vec![put("b", "2")]);
    assert_eq!(
        world.changes("", listed).map(|reported| reported.len()),
        Ok(1)
    );
    let elsewhere = |after| world.state.changes(&name("new"), "", after, None, 9, 9);
    assert_eq!(elsewhere(before), Err(Compacted));
    assert!(elsewhere(0).is_ok());
}
