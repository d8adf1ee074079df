//! Tasks that crash their worker.

use taskstore_proto::v1::{self, TaskState, Wait};

use super::*;
use crate::model::Feature;

/// Runs ten tasks on one worker, which dies whenever it runs `t0`. Returns how many completed.
pub fn completed_beside_a_crashing_task(mut world: World, worker: &str) -> usize {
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
        if held.iter().all(|it| it.task.id != "t0") {
            for claimed in held {
                world
                    .settle(&claimed.task.id, claimed.token, complete())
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
    assert_eq!(completed_beside_a_crashing_task(World::new(), "w"), 9);
}

#[test]
fn workers_without_a_name_isolate_nothing() {
    assert_eq!(completed_beside_a_crashing_task(World::new(), ""), 0);
}

/// Two tasks report progress and lose their worker, in each round. Returns how many of them one worker then gets.
pub fn claimed_after_crashes(mut world: World, rounds: u32, progress: fn(u32) -> String) -> usize {
    let tasks = ["a", "b"].map(|id| NewTask {
        max_attempts: 12,
        ..task(id)
    });
    world.create("q", tasks.into());
    let claim = |world: &mut World, worker: String, max_tasks| {
        let claim = claim_of(&["q"], &worker, max_tasks);
        world.claim(Claim { worker, ..claim })
    };
    for round in 0..rounds {
        for part in 0..2 {
            let held = claim(&mut world, format!("{round}-{part}"), 1).remove(0);
            let lease = lease_of(&held.task.id, held.token);
            world.one(Command::Report(
                Extend { lease, lease_ms: 0 },
                progress(round),
            ));
        }
        world.pass(60_000);
        world.pass(3_600_000);
        world.check();
    }
    let count = claim(&mut world, "last".into(), 2).len();
    let is_held = |id| world.message(id).waits_for() == Wait::Isolation;
    assert_eq!(
        is_held("a") || is_held("b"),
        count == 1
            && world
                .state
                .feature_level()
                .has(Feature::ProgressClearsSuspects)
    );
    count
}

#[test]
fn new_progress_clears_a_suspect_for_half_of_its_lease_expirations() {
    let claimed = |rounds, progress| claimed_after_crashes(World::new(), rounds, progress);
    assert_eq!(claimed(6, |round| format!("page {round}")), 2);
    assert_eq!(claimed(7, |round| format!("page {round}")), 1);
    assert_eq!(claimed(2, |_| "started".into()), 1);
}

/// Counts the receives, up to 100, of a message that nobody deletes. Each takes a minute.
pub fn sqs_receives(mut world: World, expires_ms: u64) -> usize {
    let fields = v1::NewTask {
        expires_ms,
        ..Default::default()
    };
    world.create_all(create_of("q", vec![creation("m", fields)]));
    let is_received = |round: &u32| {
        let claim = claim_of(&["q"], &round.to_string(), 1);
        let received = world.claim(Claim {
            worker: "sqs:Boto3".into(),
            ..claim
        });
        world.pass(60_000);
        // Older levels have a backoff.
        if !world.state.feature_level().has(Feature::SqsRedelivery) {
            world.pass(3_600_000);
        }
        world.check();
        !received.is_empty()
    };
    (0..100).take_while(is_received).count()
}

#[test]
fn an_sqs_message_returns_at_once_until_its_retention_period_ends() {
    assert_eq!(sqs_receives(World::new(), 0), 100);
    assert_eq!(sqs_receives(World::new(), START_MS + 150_000), 3);
}

#[test]
fn suspects_block_neither_other_tasks_nor_other_workers() {
    let mut world = World::new();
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
    assert_eq!(world.message(&second[0]).lease_expirations, 2);
}

#[test]
fn a_crash_is_the_last_error_and_has_its_own_time() {
    let mut world = World::new();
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
