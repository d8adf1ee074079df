//! The `Evict` command, which a leader at feature level 6 proposed when memory was full.

use taskstore_proto::v1;

use super::*;
use crate::commands::Evict;
use crate::testing::golden::Golden;
use crate::testing::records::{delete, put};

const EVERYTHING: Evict = Evict {
    finished_until_ms: u64::MAX,
    tombstone_bytes_max: 0,
};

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
    let mut world = at(6);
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

    world.one(Command::Evict(evict));
    assert_eq!(
        ids.map(|id| world.get(id).is_some()),
        [false, true, true, true]
    );
    world.check();
}

#[test]
fn eviction_spares_the_result_that_a_parent_awaits() {
    let mut world = at(6);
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
    let mut world = at(6);
    world.done(vec![put("a", "1"), put("b", "1"), put("kept", "1")]);
    let first = world.done(vec![delete("a")]);
    let evict = Evict {
        tombstone_bytes_max: world.state.record_index.tombstone_bytes,
        ..EVERYTHING
    };
    world.one(Command::Evict(evict));
    assert_eq!(world.state.tables().records.tombstones.len(), 1);
    world.done(vec![delete("b")]);

    world.one(Command::Evict(evict));
    let records = &world.state.tables().records;
    assert!(records.tombstones.iter().map(|row| row.key()).eq(["b"]));
    assert!(records.compacted.values().eq([&first]));
    world.check();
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
