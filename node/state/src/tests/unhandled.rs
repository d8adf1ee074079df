//! Tests releases by workers that have no handler for a task. Each is compared with the plain release of older workers.

use taskstore_proto::v1::{self, TaskState};

use super::*;

const UNHANDLED: SettleAction = SettleAction::Unhandled { delay_ms: 2_000 };
const SNOOZE: SettleAction = SettleAction::ReleaseLater { delay_ms: 2_000 };

fn world_with(expires_ms: u64) -> World {
    let mut world = World::new();
    let task = creation(
        "a",
        v1::NewTask {
            group: "g".into(),
            expires_ms,
            ..Default::default()
        },
    );
    world.one(Command::CreateTasks(create_of("q", vec![task])));
    world
}

/// Sends the release twice, and waits for its delay.
fn release(world: &mut World, action: &SettleAction) {
    let token = world.claim(claim_of(&["q"], "c", 1))[0].token;
    world.pass(100);
    let settled = world.settle("a", token, action.clone()).unwrap();
    assert_eq!(world.settle("a", token, action.clone()), Ok(settled));
    world.check();
    world.pass(2_000);
}

#[test]
fn the_task_expires_unless_a_handler_has_started() {
    for (first, end) in [
        (UNHANDLED, TaskState::Discarded),
        (SNOOZE, TaskState::Available),
    ] {
        let mut world = world_with(START_MS + 6_000);
        for action in [first, UNHANDLED, UNHANDLED] {
            release(&mut world, &action);
        }
        assert_eq!(world.message("a").state(), end);
    }
}

#[test]
fn no_rate_limit_is_spent() {
    for (action, claimable) in [(UNHANDLED, 1), (SNOOZE, 0)] {
        let mut world = world_with(0);
        let settings = v1::QueueSettings {
            rate_limit: 1,
            rate_period_ms: 60_000,
            group_rate_limit: 1,
            group_rate_period_ms: 60_000,
            ..Default::default()
        };
        world.one(Command::ConfigureQueue(configure_of("q", settings)));
        release(&mut world, &action);
        assert_eq!(world.state.available(&name("ns"), &name("q")), claimable);
    }
}

#[test]
fn the_task_says_why_and_how_long_it_has_waited() {
    let mut world = world_with(0);
    world.pass(7_200_000);
    release(&mut world, &UNHANDLED);
    release(&mut world, &UNHANDLED);
    let task = world.message("a");
    assert_eq!(task.unhandled_ms, Some(4_000));
    assert!(
        task.error.contains("a handler for its kind"),
        "{}",
        task.error
    );

    world.act("a", Action::Cancel).unwrap();
    world.act("a", Action::Run).unwrap();
    world.claim(claim_of(&["q"], "c", 1));
    let task = world.message("a");
    assert_eq!((task.unhandled_ms, &*task.error), (Some(0), ""));
}
