//! Tests queues that keep the payloads of completed tasks.

use super::*;
use crate::testing::configure_of;

const PAYLOAD_BYTES: u64 = BUDGET / 8;

fn with_payload(id: &str) -> v1::NewTask {
    v1::NewTask {
        id: id.into(),
        payload: vec![7; PAYLOAD_BYTES as usize].into(),
        ..plain()
    }
}

fn complete_in(world: &mut World, queue: &str, id: &str) {
    let settings = v1::QueueSettings {
        keep_payloads: true,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of(queue, settings)));
    let mut client = world.client("ns").in_queue(queue);
    client.create(with_payload(id)).unwrap();
    let lease = client.claim(1).remove(0);
    client.settle(&lease, result_of(1)).unwrap();
}

fn has_payload(world: &World, id: &str) -> bool {
    let task = world.message(id);
    assert_eq!(
        (task.state(), task.result.len()),
        (v1::TaskState::Completed, 1)
    );
    world.state.tables().payload(world.seq_of(id)).is_some()
}

#[test]
fn kept_payloads_take_only_spare_storage_and_the_largest_queue_loses_them_first() {
    let mut world = world();
    complete_in(&mut world, "rare", "rare");
    for number in 0..100 {
        complete_in(&mut world, "busy", &format!("busy-{number}"));
        assert!(world.state.payload_bytes() <= 8 * BUDGET);
    }
    world.check();
    assert_eq!(
        ["rare", "busy-0", "busy-99"].map(|id| has_payload(&world, id)),
        [true, false, true]
    );

    let mut without = self::world();
    for world in [&mut world, &mut without] {
        world.client("other").fill(with_payload(""));
    }
    assert_eq!(
        world.state.unfinished_payload_bytes(),
        without.state.unfinished_payload_bytes()
    );
    assert!(world.state.payload_bytes() <= 8 * BUDGET);
    world.check();
}

#[test]
fn a_kept_payload_ends_with_its_task_and_its_loss_changes_no_outcome() {
    let mut world = world();
    complete_in(&mut world, "q", "lost");
    complete_in(&mut world, "q", "kept");
    world.one(Command::LosePayloads(vec![world.seq_of("lost")]));
    assert!(!has_payload(&world, "lost") && has_payload(&world, "kept"));
    world.act("kept", Action::Run).unwrap_err();
    world.pass(2 * 86_400_000);
    assert_eq!(
        (world.state.task_rows(), world.state.payload_bytes()),
        (0, 0)
    );
    world.check();
}
