//! Measures claims in a queue with 100,000 throttled groups, beside one without any. It runs the state machine alone,
//! where the difference is largest.

use std::time::{Duration, Instant};

use state::commands::{Command, Lease, Outcome, Settle};
use state::model::{Creation, Level, Limits};
use state::testing::{World, claim_of, complete, configure_of, create_of};
use taskstore_api::v1;

const THROTTLED_GROUPS: usize = 100_000;
const CLAIMS: usize = 2_000;
const ROUNDS: usize = 15;

fn create(world: &mut World, queue: &str, groups: impl Iterator<Item = String>) {
    let task = |(number, group)| {
        Creation::new(v1::NewTask {
            id: format!("{}-{number}", world.index),
            group,
            ..Default::default()
        })
    };
    let tasks = groups.enumerate().map(task).collect();
    world.one(Command::CreateTasks(create_of(queue, tasks)));
}

/// Claims and completes tasks, and returns how long the claim took.
fn work(world: &mut World, queue: &str, tasks: u32) -> Duration {
    let claim = Command::Claim(claim_of(&[queue], &world.index.to_string(), tasks));
    let started = Instant::now();
    let outcome = world.one(claim);
    let took = started.elapsed();
    let Outcome::Claimed(claimed) = outcome else {
        panic!("a claim returned {outcome:?}");
    };
    assert_eq!(claimed.len(), tasks as usize);
    let settles = claimed.into_iter().map(|one| Settle {
        lease: Lease {
            namespace: one.task.namespace,
            id: one.task.id,
            token: one.token,
        },
        action: complete(),
    });
    world.one(Command::Settle(settles.collect()));
    took
}

/// Both queues are in one store, so that only the throttled groups differ.
fn main() {
    let mut world = World::at_level(Level::LATEST, Limits::default());
    for queue in ["free", "throttled"] {
        let settings = v1::QueueRules {
            group_starts_max: 1,
            group_starts_per_ms: 86_400_000,
            ..Default::default()
        };
        world.one(Command::ConfigureQueue(configure_of(queue, settings)));
    }
    for _ in 0..2 {
        create(
            &mut world,
            "throttled",
            (0..THROTTLED_GROUPS).map(|number| format!("tenant-{number}")),
        );
    }
    for _ in 0..THROTTLED_GROUPS / 1_000 {
        work(&mut world, "throttled", 1_000);
    }
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..ROUNDS {
        for (queue, times) in ["free", "throttled"].into_iter().zip(&mut times) {
            create(
                &mut world,
                queue,
                (0..CLAIMS).map(|number| format!("tenant-{number}-{round}")),
            );
            times.extend((0..CLAIMS).map(|_| work(&mut world, queue, 1)));
        }
    }
    for (groups, mut times) in [0, THROTTLED_GROUPS].into_iter().zip(times) {
        times.sort();
        let (median, p99) = (times[times.len() / 2], times[times.len() / 100 * 99]);
        println!(
            "{groups} throttled groups with waiting tasks: median {median:.1?}, p99 {p99:.1?}"
        );
    }
}
