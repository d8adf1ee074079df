//! States in which many rows belong together.

use prost::Message;
use taskstore_proto::v1;

use super::*;
use crate::commands::{GroupChange, ScheduleChange, SetSchedule};
use crate::model::{Budget, ByResource, Quotas};
use crate::testing::records::{acquire, put, put_for};

pub const QUEUES: [&str; 4] = ["parts", "first", "branches", "last"];

type Shape = (&'static str, fn(usize) -> World);

#[rustfmt::skip]
pub const SHAPES: [Shape; 17] = [
    ("waiting parts", |n| fan_out(n, n)),
    ("running parts", |n| with(fan_out(n, n), |it| claim_all(it, "parts"))),
    ("dead parts", |n| with(fan_out(n, n), |it| run_all(it, "parts", discard))),
    ("one dead part", |n| with(last_part_running(n), |it| settle_all(it, "parts", discard))),
    ("one running part", last_part_running),
    ("running branches", running_branches),
    ("running branches that lost a result", |n| with(running_branches(n), |it| _ = it.act("part-0", Action::Delete))),
    ("one waiting branch", last_branch_waiting),
    ("completed fan-out", |n| with(running_branches(n), |it| {
        settle_all(it, "first", complete);
        settle_all(it, "branches", complete);
    })),
    ("dead parent in a full namespace", dead_parent),
    ("running chain", |n| with(chain(n, false), |it| claim_all(it, "parts"))),
    ("stopped chain", |n| with(chain(n, false), |it| run_all(it, "parts", discard))),
    ("chain of cleanup steps", |n| with(chain(n, true), |it| {
        run_all(it, "parts", discard);
        (1..n).for_each(|_| run_all(it, "branches", complete));
    })),
    ("many groups", groups),
    ("hot key", hot_key),
    ("large values", large_values),
    ("many queues, schedules and records", definitions),
];

fn with(mut world: World, change: impl FnOnce(&mut World)) -> World {
    change(&mut world);
    world
}

pub fn budgets(bytes: u64) -> Command {
    Command::SetBudgets(ByResource::from_fn(|_| Budget {
        bytes,
        member_id: 1,
    }))
}

fn empty() -> World {
    let mut world = World::new();
    world.one(budgets(1 << 30));
    world
}

fn create(world: &mut World, queue: &str, tasks: impl IntoIterator<Item = (String, v1::NewTask)>) {
    let tasks = tasks.into_iter().map(|(id, fields)| creation(&id, fields));
    let Outcome::Created(results) =
        world.one(Command::CreateTasks(create_of(queue, tasks.collect())))
    else {
        panic!("not a create's outcome");
    };
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

/// The tasks must be created together, because only a new task can get its first child.
fn create_together(world: &mut World, tasks: Vec<(&str, String, v1::NewTask)>) {
    let effects = tasks.into_iter().map(|(queue, id, fields)| {
        crate::commands::Effect::CreateTask(crate::model::CreateEffect {
            queue: name(queue),
            new: creation(&id, fields),
        })
    });
    world.done(effects.collect());
}

fn step(parent: &str) -> v1::NewTask {
    v1::NewTask {
        parent: parent.into(),
        needs_success: true,
        ..Default::default()
    }
}

fn claim(world: &mut World, queue: &str, max_tasks: u32) -> usize {
    let claim_id = world.index.to_string();
    world.claim(claim_of(&[queue], &claim_id, max_tasks)).len()
}

fn claim_all(world: &mut World, queue: &str) {
    while claim(world, queue, 1_000) > 0 {}
}

fn settle_all(world: &mut World, queue: &str, action: fn() -> SettleAction) {
    let settle = |lease| Settle {
        lease,
        action: action(),
    };
    let leases = workloads::leases(world, queue).into_iter();
    world.one(Command::Settle(leases.map(settle).collect()));
}

pub fn run_all(world: &mut World, queue: &str, action: fn() -> SettleAction) {
    claim_all(world, queue);
    settle_all(world, queue, action);
}

/// Parallel parts, then `first` beside the branches, and then a last step.
pub fn fan_out(parts: usize, branches: usize) -> World {
    let mut world = empty();
    let branch = v1::NewTask {
        waits_with: "first".into(),
        ..step("last")
    };
    let mut tasks = vec![
        ("last", "last".into(), step("")),
        ("first", "first".into(), step("last")),
    ];
    tasks.extend((0..branches).map(|at| ("branches", format!("branch-{at}"), branch.clone())));
    tasks.push(("parts", "part-0".into(), step("first")));
    create_together(&mut world, tasks);
    let parts = (1..parts).map(|at| (format!("part-{at}"), step("first")));
    create(&mut world, "parts", parts);
    world
}

fn last_part_running(size: usize) -> World {
    let mut world = fan_out(size, size);
    claim(&mut world, "parts", size as u32 - 1);
    settle_all(&mut world, "parts", complete);
    claim_all(&mut world, "parts");
    world
}

fn running_branches(size: usize) -> World {
    let mut world = fan_out(size, size);
    run_all(&mut world, "parts", complete);
    claim_all(&mut world, "first");
    claim_all(&mut world, "branches");
    world
}

/// Only the last of all readers still needs the results.
fn last_branch_waiting(size: usize) -> World {
    let mut world = fan_out(size, size);
    run_all(&mut world, "parts", complete);
    run_all(&mut world, "first", complete);
    claim(&mut world, "branches", size as u32 - 1);
    settle_all(&mut world, "branches", complete);
    world
}

/// Its retry is rejected, because the results of its children would have to be retained again.
fn dead_parent(size: usize) -> World {
    let mut world = empty();
    let child = v1::NewTask {
        parent: "first".into(),
        ..Default::default()
    };
    let mut tasks = vec![("first", "first".into(), v1::NewTask::default())];
    tasks.extend((0..size).map(|at| ("parts", format!("part-{at}"), child.clone())));
    create_together(&mut world, tasks);
    run_all(&mut world, "parts", complete);
    run_all(&mut world, "first", discard);
    let quota = v1::Quota {
        namespaces: vec!["ns".into()],
        memory_bytes: 1_000,
        storage_bytes: 0,
    };
    world.one(Command::SetQuotas(Quotas::parse(&[quota]).unwrap()));
    world
}

fn chain(size: usize, cleanup: bool) -> World {
    let mut world = empty();
    let mut tasks = vec![("last", "step-0".into(), step(""))];
    tasks.extend((1..=size).map(|at| {
        let fields = v1::NewTask {
            cleanup,
            needs_success: !cleanup,
            ..step(&format!("step-{}", at - 1))
        };
        let queue = if at == size { "parts" } else { "branches" };
        (queue, format!("step-{at}"), fields)
    }));
    create_together(&mut world, tasks);
    world
}

/// Each group has a running task, a waiting one that expires, a rate limit window and a timed pause.
fn groups(size: usize) -> World {
    let mut world = empty();
    let settings = v1::QueueSettings {
        group_rate_limit: 5,
        group_rate_period_ms: 10_000,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of("parts", settings)));
    let tasks = (0..2 * size).map(|at| {
        let fields = v1::NewTask {
            group: (at % size).to_string(),
            expires_ms: START_MS + 10_000,
            ..Default::default()
        };
        (format!("part-{at}"), fields)
    });
    create(&mut world, "parts", tasks);
    claim(&mut world, "parts", size as u32);
    for group in (0..size).step_by(2) {
        let pause = GroupChange::Pause { duration_ms: 5_000 };
        let pause = group_change_of("parts", &group.to_string(), pause);
        world.one(Command::ConfigureQueue(pause));
    }
    world
}

/// Running tasks with the same unique key.
fn hot_key(size: usize) -> World {
    let mut world = empty();
    for at in 0..size {
        let fields = v1::NewTask {
            unique_key: "hot".into(),
            ..Default::default()
        };
        create(&mut world, "parts", [(format!("part-{at}"), fields)]);
        claim_all(&mut world, "parts");
    }
    world
}

fn large_values(_: usize) -> World {
    let mut world = empty();
    for key in ["0", "1", "2"] {
        world.done(vec![put(key, &"v".repeat(1_000_000))]);
    }
    world.done(vec![acquire("0", "holder", false)]);
    world
}

fn definitions(size: usize) -> World {
    let mut world = empty();
    for at in 0..size {
        let text = at.to_string();
        let later = v1::NewTask {
            not_before_ms: START_MS + 10_000,
            ..Default::default()
        };
        create(&mut world, &text, [(format!("later-{at}"), later)]);
        create(&mut world, &text, [(text.clone(), Default::default())]);
        run_all(&mut world, &text, complete);
        let schedule = v1::Schedule {
            queue: text.clone(),
            every_ms: 1_000,
            ..Default::default()
        };
        world.one(Command::Schedule(ScheduleChange::Set(SetSchedule {
            namespace: name("ns"),
            name: name(&text),
            definition: schedule.encode_to_vec().into(),
            next_ms: START_MS,
        })));
        let lock = acquire(&format!("lock-{at}"), "holder", true);
        world.done(vec![put_for(&text, "1", 10_000), lock]);
    }
    world
}
