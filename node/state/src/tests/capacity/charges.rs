//! Compares the charges with the memory that the rows and their indexes really allocate.

use prost::Message;

use super::*;
use crate::commands::{ConfigureQueue, GroupChange, ScheduleChange, SetSchedule};
use crate::testing::records::{acquire, add, delete, put_for};

const ROWS: u64 = 3_000;

fn uuid(number: u64) -> v1::NewTask {
    let id = uuid::Uuid::from_u128(number.into()).to_string();
    v1::NewTask { id, ..plain() }
}

fn largest(number: u64) -> v1::NewTask {
    let text = format!("{number:0128}");
    v1::NewTask {
        id: text.clone(),
        kind: text.clone(),
        group: text.clone(),
        unique_key: text.clone(),
        labels: vec![text; 8],
        expires_ms: u64::MAX / 2,
        ..plain()
    }
}

fn settled(mut client: Client<'_>, task: v1::NewTask, action: SettleAction) {
    client.create(task).unwrap();
    let lease = client.claim(1).remove(0);
    client.settle(&lease, action).unwrap();
}

fn pause_group(client: Client<'_>, number: u64, duration_ms: u64) {
    let pause = group_change_of("q", &number.to_string(), GroupChange::Pause { duration_ms });
    client.world.one(Command::ConfigureQueue(ConfigureQueue {
        namespace: client.namespace,
        ..pause
    }));
}

type Shape = fn(Client<'_>, u64);

#[rustfmt::skip]
const SHAPES: [(&str, Shape); 18] = [
    ("waiting", |mut client, at| client.create(uuid(at)).unwrap()),
    ("completed", |client, at| settled(client, uuid(at), result_of(10))),
    ("dead letter", |client, at| settled(client, uuid(at), failure_of(32, true))),
    ("long error", |client, at| settled(client, uuid(at), failure_of(2_000, false))),
    ("largest, waiting", |mut client, at| client.create(largest(at)).unwrap()),
    ("largest, completed", |client, at| settled(client, largest(at), result_of(100))),
    ("own group", |mut client, at| client.create(v1::NewTask { group: at.to_string(), ..uuid(at) }).unwrap()),
    ("leased, with progress", |mut client, at| {
        client.create(uuid(at)).unwrap();
        let lease = client.claim(1).remove(0);
        client.report(&lease, "step".into());
    }),
    ("awaited result", |mut client, at| {
        let child = v1::NewTask { parent: uuid(at).id, ..uuid(ROWS + at) };
        client.create_all(vec![v1::NewTask { not_before_ms: 2 * START_MS, ..uuid(at) }, child]).unwrap();
        let lease = client.claim(1).remove(0);
        client.settle(&lease, result_of(10)).unwrap();
    }),
    ("workflow", |mut client, at| {
        let first = v1::NewTask { parent: uuid(at).id, ..uuid(ROWS + at) };
        client.create_all(vec![v1::NewTask { needs_success: true, ..uuid(at) }, first]).unwrap();
    }),
    ("paused group", |client, at| pause_group(client, at, 0)),
    ("timed pause", |client, at| pause_group(client, at, 3_600_000)),
    ("own queue", |client, at| {
        let mut client = client.in_queue(&format!("{at:063}"));
        client.run(complete());
        client.create(uuid(at)).unwrap();
    }),
    ("record", |mut client, at| _ = client.write(vec![put_for(&at.to_string(), "v", 3_600_000)]).unwrap()),
    ("lock", |mut client, at| _ = client.write(vec![acquire(&at.to_string(), "holder", true)]).unwrap()),
    ("tombstone", |mut client, at| {
        client.write(vec![put(&at.to_string(), "v")]).unwrap();
        client.write(vec![delete(&at.to_string())]).unwrap();
    }),
    ("outcome", |mut client, _| _ = client.write(vec![add("count", 1)]).unwrap()),
    ("schedule", |client, at| {
        let schedule = v1::Schedule { queue: format!("q{at}"), every_ms: 1_000, ..Default::default() };
        let definition = schedule.encode_to_vec().into();
        let set = SetSchedule { namespace: client.namespace, name: name(&at.to_string()), definition, next_ms: 2 * START_MS };
        client.world.one(Command::Schedule(ScheduleChange::Set(set)));
    }),
];

/// Returns the allocated and the charged bytes of one row.
fn measure(add: Shape) -> (u64, u64) {
    // The latest level stores most.
    let mut world = world();
    world.one(budgets(1 << 30, 1 << 30));
    let allocated = allocation_counter::measure(|| {
        (0..ROWS).for_each(|at| add(world.client("a"), at));
        // A member drains these after each entry.
        world.payloads.clear();
        world.state.take_finished();
        world.state.take_changed_records();
        world.state.take_ready_queues();
    });
    let charged = world.state.total_bytes(Resource::Memory);
    (allocated.bytes_current as u64 / ROWS, charged / ROWS)
}

fn is_fair((allocated, charged): (u64, u64)) -> bool {
    (45..=100).contains(&(100 * allocated / charged))
}

#[test]
#[ignore = "slow"]
fn charges_cover_the_allocated_memory_without_much_waste() {
    let sizes = SHAPES.map(|(shape, add)| (shape, measure(add)));
    println!("{sizes:?}");
    assert!(sizes.iter().all(|(_, size)| is_fair(*size)));
}

/// Leaves out the task itself, whose reserve would hide a charge that is too low.
#[test]
fn the_charge_of_a_step_covers_what_it_adds_to_a_task() {
    let task =
        measure(|mut client, at| client.create_all(vec![uuid(at), uuid(ROWS + at)]).unwrap());
    let step = measure(|mut client, at| {
        let child = v1::NewTask {
            parent: uuid(at).id,
            ..uuid(ROWS + at)
        };
        client.create_all(vec![uuid(at), child]).unwrap()
    });
    let added = (step.0 - task.0, step.1 - task.1);
    println!("{added:?}");
    assert!(is_fair(added));
}
