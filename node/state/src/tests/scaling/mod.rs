//! A command may cost its own size plus one pass over the rows concerned, but never a product of the two.
//!
//! Every workload runs on every shape of state, with both at one size and at four times that size.

mod shapes;
mod workloads;

use std::collections::BTreeMap;

use self::shapes::SHAPES;
use self::workloads::Workload;
use super::*;
use crate::format::count_visits;

const SIZE: usize = 25;
/// Four times the size may take this many times the visits. A product takes sixteen times.
const GROWTH_MAX: u64 = 6;
/// Below this, fixed costs decide the ratio.
const VISITS_IGNORED: u64 = 200;

struct Cost {
    visits: u64,
    temporary_bytes: u64,
}

/// Applies the workload to a copy of the state.
fn cost(world: &World, workload: Workload) -> (String, Cost) {
    let mut state = reload(&world.state);
    (workload.prepare)(&mut state);
    let entry = Entry {
        lease_time_ms: world.lease_time_ms + workload.after_ms,
        wall_time_ms: world.wall_time_ms + workload.after_ms,
        commands: workload.commands,
    };
    let (at, mut visits) = (LogPosition::new(1, world.index + 1), 0);
    let heap = allocation_counter::measure(|| {
        visits = count_visits(|| drop(state.apply(at, entry, &mut Vec::new()).unwrap()));
    });
    let cost = Cost {
        visits,
        temporary_bytes: heap.bytes_max - heap.bytes_current.max(0) as u64,
    };
    (workload.name, cost)
}

fn costs(world: &World, size: usize) -> BTreeMap<String, Cost> {
    let workloads = workloads::all(world, size).into_iter();
    workloads.map(|it| cost(world, it)).collect()
}

#[test]
#[ignore = "slow"]
fn no_command_costs_a_product_or_copies_what_it_reads() {
    let mut failures = Vec::new();
    for (shape, build) in SHAPES {
        let (small, large) = (build(SIZE), build(4 * SIZE));
        large.check();
        let bytes_max = (16 << 20) + 64 * large.state.tables().rows().count() as u64;
        let small = costs(&small, SIZE);
        for (workload, large) in costs(&large, 4 * SIZE) {
            let small = &small[&workload];
            let (from, to, bytes) = (small.visits, large.visits, large.temporary_bytes);
            if to > GROWTH_MAX * from.max(VISITS_IGNORED) {
                failures.push(format!("{shape}: {workload}: {from} to {to} visits"));
            }
            if bytes > bytes_max {
                failures.push(format!("{shape}: {workload}: {bytes} temporary bytes"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn retention_removes_500_branches_behind_10_000_parts_without_visiting_the_parts() {
    let mut world = shapes::fan_out(10_000, 500);
    shapes::run_all(&mut world, "parts", complete);
    shapes::run_all(&mut world, "first", complete);
    shapes::run_all(&mut world, "branches", complete);
    shapes::run_all(&mut world, "last", complete);
    let settings = taskstore_proto::v1::QueueSettings {
        retention_ms: 1_000,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of("branches", settings)));
    let before = world.state.task_rows();
    let visits = count_visits(|| world.pass(1_000));
    assert_eq!(before - world.state.task_rows(), 500);
    assert!(visits < 100 * 500, "{visits} visits");
}
