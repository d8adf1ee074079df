//! Tasks that crash their worker.

use taskstore_proto::v1::TaskState;

use super::*;
use crate::model::Level;

/// Runs ten tasks on one worker, which dies whenever it runs `t0`. Returns how many completed.
fn completed_beside_a_crashing_task(level: Level, worker: &str) -> usize {
    let mut world = World::at_level(level, Limits::default());
    world.create("q", (0..10).map(|n| task(&format!("t{n}"))).collect());
    for round in 0..30 {
        let mut held = Vec::new();
        for part in 0..2 {
            let claim = claim_of(&["q"], &format!("{round}-{part}"), 5);
            held.extend(world.claim(Claim {
                worker: worker.into(),
                ..claim
            }));
        }
        world.check();
        if held.iter().all(|it| it.task.id != id("t0")) {
            for claimed in held {
                world
                    .settle(&claimed.task.id.to_string(), claimed.token, complete())
                    .unwrap();
            }
        }
        // The leases expire, and then the backoff ends.
        world.pass(60_000);
        world.pass(60_000);
    }
    assert_eq!(world.message("t0").state(), TaskState::Discarded);
    (0..10)
        .filter(|n| world.message(&format!("t{n}")).state() == TaskState::Completed)
        .count()
}

#[test]
fn a_crashing_task_is_dead_lettered_alone() {
    assert_eq!(completed_beside_a_crashing_task(Level::LATEST, "w"), 9);
}

#[test]
fn older_levels_and_workers_without_a_name_isolate_nothing() {
    for (level, worker) in [(6, "w"), (7, ""), (7, "sqs:Boto3")] {
        assert_eq!(completed_beside_a_crashing_task(Level(level), worker), 0);
    }
}

#[test]
fn suspects_block_neither_other_tasks_nor_other_workers() {
    let mut world = World::at_level(Level::LATEST, Limits::default());
    world.create("q", vec![task("a"), task("b")]);
    let claim = |world: &mut World, worker: &str| {
        let claim = Claim {
            worker: worker.into(),
            ..claim_of(&["q"], worker, 9)
        };
        Vec::from_iter(world.claim(claim).iter().map(|it| it.task.id.to_string()))
    };
    for _ in 0..2 {
        assert_eq!(claim(&mut world, "dies").len(), 2);
        world.pass(60_000);
        world.pass(60_000);
    }
    world.pass(1);
    world.create("q", vec![task("new")]);
    let first = claim(&mut world, "first");
    assert_eq!(first[1..], ["new"]);
    world.pass(5_000);
    let second = claim(&mut world, "second");
    assert!(second.len() == 1 && second[0] != first[0], "{second:?}");
    assert_eq!(world.message(&second[0]).abandonments, 2);
}

#[test]
fn a_crash_is_the_last_error_and_has_its_own_time() {
    let mut world = World::at_level(Level::LATEST, Limits::default());
    world.create_one(task("a")).unwrap();
    let token = world.claim(claim_of(&["q"], "first", 1))[0].token;
    world
        .settle("a", token, retry_after("mailbox is busy", 0))
        .unwrap();
    world.claim(claim_of(&["q"], "second", 1));
    world.pass(30_000);
    let task = world.message("a");
    assert_eq!(task.error, "the lease expired");
    let errors = task
        .errors
        .iter()
        .map(|it| (it.failed_ms - START_MS, &*it.message));
    assert_eq!(
        Vec::from_iter(errors),
        [(0, "mailbox is busy"), (30_000, "the lease expired")]
    );
}
