//! TTLs use wall time and leases use lease time, with a limit on work per entry.

use super::*;

#[test]
fn ttls_use_wall_time_and_restart_with_each_put() {
    let mut world = World::new();
    let revision = world.done(vec![put_for("a", "1", 1_000)]);
    let window = Effect::Add(Add {
        key: key("n"),
        by: 1,
        max: None,
        ttl_ms: 1_000,
    });
    world.done(vec![window.clone()]);
    assert_eq!(
        world.state.next_deadlines().wall_time_ms,
        Some(WallTime(START_MS + 1_000))
    );
    world.lease_time_ms += 3_600_000;
    world.wall_time_ms += 600;
    world.done(vec![put_for("a", "2", 1_000), window.clone()]);
    world.wall_time_ms += 400;
    world.tick();
    assert_eq!(world.value("a").as_deref(), Some("2"));
    assert_eq!(world.record("n"), None, "it counts from the first add");
    world.wall_time_ms += 600;
    assert!(
        world
            .write(vec![is_at("a", 0)], vec![window])
            .is_ok_and(|written| written.done && written.added == [1]),
        "the entry itself lets it end first"
    );
    let changes = world.changes("", revision).expect("kept");
    let reported = changes
        .iter()
        .map(|change| (change.record.key.as_str(), change.removed));
    assert_eq!(reported.collect::<Vec<_>>(), [("a", true), ("n", false)]);
    world.check();
}

#[test]
fn a_leased_record_does_not_expire() {
    let mut world = World::new();
    world.done(vec![put_for("a", "1", 1_000)]);
    let token = world.done(vec![acquire("a", "me", false)]);
    world.wall_time_ms += 5_000;
    world.tick();
    assert_eq!(world.value("a").as_deref(), Some("1"));
    world.check();
    let (key, token) = (key("a"), Token(token));
    world.done(vec![Effect::Release(Release { key, token })]);
    assert_eq!(world.record("a"), None, "gone with the lease");
    world.check();
    world.tick();
    assert_eq!(world.state.record_rows(), 0);
    world.check();
}

#[test]
fn an_expired_record_is_absent_before_it_is_removed() {
    const DUE: u64 = 10_001;
    let mut world = World::new();
    for from in (0..DUE).step_by(500) {
        let keys = from..DUE.min(from + 500);
        let puts = keys.map(|n| match n % 2 {
            0 => put_for(&format!("k{n:05}"), "", 1_000),
            _ => acquire(&format!("k{n:05}"), "me", true),
        });
        world.done(puts.collect());
    }
    // All of one kind, so that one entry is not enough.
    let puts = (0..DUE).map(|n| put_for(&format!("p{n:05}"), "", 1_000));
    let puts: Vec<Effect> = puts.collect();
    for puts in puts.chunks(1_000) {
        world.done(puts.to_vec());
    }
    assert_eq!(world.state.record_rows(), 2 * DUE);
    world.lease_time_ms += 10_000;
    world.wall_time_ms += 1_000;
    let last = format!("p{:05}", DUE - 1);
    let again = world.write(vec![is_at(&last, 0)], vec![put(&last, "again")]);
    assert!(again.is_ok_and(|written| written.done));
    let left = world.state.record_rows();
    assert_eq!(left, 2 * DUE - DUE / 2 - 10_000);
    let listed = world
        .state
        .records(None, &name("ns"), "", None, false, 9, 1 << 20);
    assert_eq!(listed, (vec![world.record(&last).expect("there")], None));
    assert_eq!(world.record(&format!("p{:05}", DUE - 2)), None);
    let due = world.state.next_deadlines().wall_time_ms;
    assert!(due.is_none_or(|due| due <= WallTime(world.wall_time_ms)));
    world.tick();
    assert_eq!(world.state.record_rows(), 1);
    world.check();
}

#[test]
fn an_idle_store_drops_its_recent_writes_in_one_entry() {
    let mut world = World::new();
    world.done(vec![put("a", "1")]);
    world.pass(1_000);
    world.done(vec![put("b", "1")]);
    let due = world.state.next_deadlines().lease_time_ms.expect("due");
    assert_eq!(due, LeaseTime(181_000));
    world.lease_time_ms = due.0;
    world.tick();
    assert_eq!(world.state.tables().records.writes.len(), 0);
    assert_eq!(world.state.next_deadlines(), Default::default());
    world.check();
}
