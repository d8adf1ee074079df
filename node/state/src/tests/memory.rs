//! Tests eviction, the memory estimate, and how commands are classified for a full store.

use taskstore_proto::v1;

use super::*;
use crate::commands::{Evict, Growth};
use crate::model::Feature;
use crate::testing::golden::Golden;
use crate::testing::records::{acquire, delete, put, write};

const EVERYTHING: Evict = Evict {
    finished_until_ms: u64::MAX,
    tombstone_bytes_max: 0,
};

fn world() -> World {
    World::at_level(Feature::Eviction.level(), Limits::default())
}

fn create(ids: &[&str], fields: v1::NewTask) -> Command {
    Command::CreateTasks(create_of(
        "q",
        ids.iter().map(|id| creation(id, fields.clone())).collect(),
    ))
}

/// Claims the next task, which must be this one, and settles it.
fn run(world: &mut World, id: &str, action: SettleAction) {
    let token = world.claim(claim_of(&["q"], id, 1))[0].token;
    world.settle(id, token, action).unwrap();
}

#[test]
fn eviction_deletes_only_tasks_that_finished_by_the_cutoff() {
    let mut world = world();
    let ids = ["old", "dead", "recent", "waiting"];
    world.one(create(&ids, v1::NewTask::default()));
    run(&mut world, "old", complete());
    run(&mut world, "dead", discard());
    let evict = Evict {
        finished_until_ms: world.wall_time_ms,
        ..EVERYTHING
    };
    world.pass(1);
    run(&mut world, "recent", complete());

    assert!(world.state.can_evict(evict));
    world.one(Command::Evict(evict));
    assert_eq!(
        ids.map(|id| world.get(id).is_some()),
        [false, true, true, true]
    );
    assert!(!world.state.can_evict(evict));
    world.check();
}

#[test]
fn eviction_spares_the_result_that_a_parent_awaits() {
    let mut world = world();
    let child = v1::NewTask {
        parent: "parent".into(),
        ..Default::default()
    };
    world.one(Command::CreateTasks(create_of(
        "q",
        vec![
            creation("parent", v1::NewTask::default()),
            creation("child", child),
        ],
    )));
    run(&mut world, "child", complete());
    world.one(Command::Evict(EVERYTHING));
    assert!(world.get("child").is_some());

    run(&mut world, "parent", complete());
    world.one(Command::Evict(EVERYTHING));
    assert_eq!(world.state.task_rows(), 0);
    world.check();
}

#[test]
fn eviction_compacts_the_oldest_tombstones() {
    let mut world = world();
    world.done(vec![put("a", "1"), put("b", "1"), put("kept", "1")]);
    let first = world.done(vec![delete("a")]);
    let evict = Evict {
        tombstone_bytes_max: world.state.record_index.tombstone_bytes,
        ..EVERYTHING
    };
    assert!(!world.state.can_evict(evict));
    world.done(vec![delete("b")]);
    assert!(world.state.can_evict(evict));

    world.one(Command::Evict(evict));
    let records = &world.state.tables().records;
    assert!(records.tombstones.iter().map(|row| row.key()).eq(["b"]));
    assert!(records.compacted.values().eq([&first]));
    world.check();
}

#[test]
fn the_estimate_survives_a_reload_and_falls_when_rows_are_deleted() {
    let mut world = world();
    world.one(create(&["first"], v1::NewTask::default()));
    run(&mut world, "first", discard());
    let before = world.state.estimated_memory_bytes();
    let fields = v1::NewTask {
        group: "tenant".into(),
        unique_key: "key".into(),
        labels: vec!["x".repeat(100)],
        ..Default::default()
    };
    world.one(create(&["a"], fields));
    let filled = world.state.estimated_memory_bytes();
    assert!(filled > before + 1_000, "{before} to {filled}");
    assert_eq!(reload(&world.state).estimated_memory_bytes(), filled);

    run(&mut world, "a", complete());
    world.one(Command::Evict(EVERYTHING));
    assert_eq!(world.state.estimated_memory_bytes(), before);
}

#[test]
fn resent_commands_and_those_of_workers_are_not_new_growth() {
    let mut world = world();
    let creates = |ids| create(ids, v1::NewTask::default());
    let transaction = |id, effects| Command::Write(write(id, Vec::new(), effects));
    world.one(creates(&["a", "b"]));
    world.one(transaction("sent", vec![put("k", "1")]));
    let settle = settle_effect(
        "a",
        world.claim(claim_of(&["q"], "c", 1))[0].token,
        complete(),
    );
    #[rustfmt::skip]
    let rows = [
        (creates(&["a", "b"]), Growth::Resent),
        (creates(&["b", "c"]), Growth::Continuation),
        (creates(&["c"]), Growth::New),
        (transaction("sent", vec![put("k", "1")]), Growth::Resent),
        (transaction("new", vec![put("k", "1")]), Growth::New),
        (transaction("new", vec![put("k", "1"), settle]), Growth::Continuation),
        (transaction("new", vec![acquire("lock", "w", true)]), Growth::Continuation),
    ];
    for (command, growth) in rows {
        assert_eq!(world.state.growth(&command), growth, "{command:?}");
    }
}

#[test]
fn the_encoding_is_stable() {
    let evict = Evict {
        finished_until_ms: 300,
        tombstone_bytes_max: 7,
    };
    let mut golden = Golden::default();
    golden.line("evict", Command::Evict(evict));
    golden.check("evict 14ac0207\n");
}
