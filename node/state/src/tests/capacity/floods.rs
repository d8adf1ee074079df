//! Floods one namespace with a random mix of the largest requests, and checks the promises after each one.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::*;
use crate::testing::records::{acquire, add, delete};

#[derive(Default)]
struct Flood {
    leases: Vec<Lease>,
    /// The tasks that are unfinished or dead letters.
    protected: BTreeSet<String>,
    completed: u64,
}

impl Flood {
    fn step(&mut self, world: &mut World, random: &mut Rng, favourite: u32) {
        let (number, size) = (random.u32(0..400), random.usize(0..4_000));
        let id = format!("{:0128}", world.index);
        let mut client = world.client("busy").in_queue(&format!("q{}", number % 3));
        let kind = if random.bool() {
            favourite
        } else {
            random.u32(0..10)
        };
        let key = number.to_string();
        match kind {
            0..3 => {
                let text = |when: u32| {
                    if number.is_multiple_of(when) {
                        id.clone()
                    } else {
                        String::new()
                    }
                };
                let task = v1::NewTask {
                    id: id.clone(),
                    group: text(2),
                    unique_key: text(5),
                    labels: vec![id.clone(); number as usize % 4],
                    payload: vec![7; size * kind as usize * 5].into(),
                    ..plain()
                };
                let child = v1::NewTask {
                    id: format!("c{}", client.world.index),
                    parent: id.clone(),
                    ..plain()
                };
                let tasks = [task, child][..1 + usize::from(kind == 0)].to_vec();
                let ids: Vec<String> = tasks.iter().map(|task| task.id.clone()).collect();
                let _ = client.create_all(tasks);
                self.protected.extend(
                    ids.into_iter()
                        .filter(|id| client.get(&super::id(id)).is_some()),
                );
            }
            3 => self.leases.extend(client.claim(number)),
            4 if let Some(lease) = self.leases.pop() => {
                if client.settle(&lease, result_of(size * 10)).is_ok() {
                    self.protected.remove(&lease.id.to_string());
                    self.completed += 1;
                }
            }
            5 if let Some(lease) = self.leases.pop() => client
                .settle(&lease, failure_of(size, number < 200))
                .unwrap(),
            6 if !self.leases.is_empty() => client.report(
                &self.leases[number as usize % self.leases.len()],
                "x".repeat(size),
            ),
            7 => _ = client.write(vec![put(&key, &"x".repeat(size * 3))]),
            8 => _ = client.write(vec![add("count", 1), delete(&key)]),
            _ => _ = client.write(vec![acquire(&id, "holder", false)]),
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_flood_stays_within_the_budgets_and_costs_a_bystander_nothing() {
    let first = trials::seed("--lib a_flood_stays_within");
    for seed in first..first + trials::count(10, 500) {
        let mut random = Rng::with_seed(seed);
        let (mut world, mut flood) = (world(), Flood::default());
        let dead = world.client("quiet").run(failure_of(500, true));
        let done = world.client("quiet").run(result_of(500));
        let mut most_bytes = 0;
        for step in 0..6_000 {
            flood.step(&mut world, &mut random, (seed as u32 + step / 1_500) % 10);
            most_bytes = most_bytes.max(world.state.total_bytes(Resource::Memory));
            assert!(most_bytes <= BUDGET / 8 * 9, "seed {seed}: {most_bytes}");
            assert!(
                world.state.total_bytes(Resource::Storage) <= 9 * BUDGET,
                "seed {seed}"
            );
            if step % 500 == 0 {
                world.client("quiet").run(complete());
                world.check();
            }
        }
        assert!(most_bytes > BUDGET / 4 * 3, "seed {seed} fills the store");
        assert_eq!(world.client("quiet").get(&dead).unwrap().error.len(), 500);
        assert!(world.client("quiet").get(&done).is_some());
        assert!(
            flood
                .protected
                .iter()
                .all(|it| world.client("busy").get(&id(it)).is_some()),
            "seed {seed}"
        );
        let left = world.state.task_rows() - 14 - flood.protected.len() as u64;
        assert_eq!(
            left + world.evicted(Evicted::Tasks),
            flood.completed,
            "seed {seed}"
        );
    }
}
