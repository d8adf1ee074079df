//! Timers: lease time, wall time, and the limit on work per entry.

use taskstore_proto::v1;

use super::*;
use crate::commands::FatalError;
use crate::model::{Level, TaskState};

#[test]
fn lease_time_never_goes_back_and_wall_time_follows_its_clock() {
    let mut world = World::new();
    world.lease_time_ms = 1_000;
    world.tick();
    world.lease_time_ms = 10;
    world.wall_time_ms = 5;
    world.tick();
    assert_eq!(
        (world.state.lease_time_ms(), world.state.wall_time_ms()),
        (1_000, 5)
    );
}

#[test]
fn leases_expire_by_lease_time_not_wall_time() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    world.claim(claim_of(&["q"], "c", 1));
    world.wall_time_ms += 12 * 3_600_000;
    world.lease_time_ms += 29_999;
    world.tick();
    assert_eq!(world.state_of("a"), Some(TaskState::Running));
    world.lease_time_ms += 1;
    assert!(
        world.claim(claim_of(&["q"], "c", 1)).is_empty(),
        "the lease expires before the entry's resent claim"
    );
    let view = world.message("a");
    assert_eq!(
        (view.state(), view.lease_expirations, view.attempts),
        (v1::TaskState::Retryable, 1, 0)
    );
}

#[test]
fn five_lease_expirations_discard_a_task() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    for round in 0..5 {
        assert_eq!(
            world.claim(claim_of(&["q"], &format!("c{round}"), 1)).len(),
            1
        );
        // The lease expires, and then the backoff ends.
        world.pass(30_000);
        world.pass(60_000);
    }
    let view = world.get("a").expect("the row is kept");
    assert_eq!(
        (view.state(), view.error.as_str()),
        (v1::TaskState::Discarded, "abandoned: 5 leases ran out")
    );
    let stats = world
        .state
        .queue_stats(&name("ns"), &name("q"), 0)
        .expect("there is a queue");
    assert_eq!(
        (stats.lease_expirations_total, stats.discarded_total),
        (5, 1)
    );
    world.check();
}

#[test]
fn timer_work_per_entry_is_limited_and_the_rest_stays_due() {
    let mut world = World::with(Limits {
        tick_items_max: 2,
        ..Limits::default()
    });
    let tasks: Vec<NewTask> = (0..5)
        .map(|n| NewTask {
            not_before_ms: START_MS + 1_000,
            ..task(&format!("t{n}"))
        })
        .collect();
    world.create("q", tasks);
    world.wall_time_ms += 1_000;
    for expected in [2, 4, 5] {
        assert_eq!(
            world.state.next_deadlines().wall_time_ms,
            Some(WallTime(START_MS + 1_000))
        );
        world.tick();
        assert_eq!(world.state.available(&name("ns"), &name("q")), expected);
    }
    assert_eq!(world.state.next_deadlines(), Default::default());
}

#[test]
fn finished_tasks_are_deleted_by_age_and_count() {
    let mut world = World::with(Limits {
        finished_rows_max: 2,
        ..Limits::default()
    });
    world.create("q", (0..4).map(|n| task(&format!("t{n}"))).collect());
    for claimed in world.claim(claim_of(&["q"], "c", 9)) {
        world
            .settle(&claimed.task.id, claimed.token, complete())
            .expect("settled");
    }
    world.tick();
    let kept = |world: &World| {
        (0..4)
            .filter(|n| world.get(&format!("t{n}")).is_some())
            .collect::<Vec<_>>()
    };
    assert_eq!(kept(&world), [2, 3]);
    world.wall_time_ms += 24 * 3_600_000 - 1;
    world.tick();
    assert_eq!(kept(&world), [2, 3]);
    assert_eq!(
        world.state.next_deadlines().wall_time_ms,
        Some(WallTime(world.wall_time_ms + 1))
    );
    world.wall_time_ms += 1;
    world.tick();
    assert!(kept(&world).is_empty());
    world.check();
}

#[test]
fn an_entry_with_an_unsupported_level_is_not_applied() {
    let mut world = World::new();
    let known = Level::LATEST;
    let before = world.state.tables().meta.clone();
    let entry = Entry {
        lease_time_ms: 0,
        wall_time_ms: u64::MAX,
        commands: vec![Command::Tick, Command::SetLevel(known.next())],
    };
    let result = world
        .state
        .apply(LogPosition::new(1, 9), entry, &mut Vec::new());
    let level = known.next();
    assert_eq!(result, Err(FatalError::UnknownLevel { level, known }));
    assert_eq!(world.state.tables().meta, before);
}
