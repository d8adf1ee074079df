//! Tests the loss of a running task's payload.

use taskstore_proto::v1;

use super::*;

fn running_without_payload(mut world: World) -> (World, Token) {
    world.create_one(task("a")).unwrap();
    let token = world.claim(claim_of(&["q"], "c", 1))[0].token;
    world.one(Command::LosePayloads(vec![1, 1]));
    world.check();
    (world, token)
}

pub fn can_extend_and_complete_without_payload(world: World) -> [bool; 2] {
    let (mut world, token) = running_without_payload(world);
    let can_extend = world.extend("a", token, 0).is_ok();
    let can_complete = world.settle("a", token, complete()).is_ok();
    world.check();
    [can_extend, can_complete]
}

#[test]
fn the_worker_can_complete_the_task() {
    assert_eq!(
        can_extend_and_complete_without_payload(World::new()),
        [true; 2]
    );
}

#[test]
fn no_other_attempt_follows() {
    let ends: [fn(&mut World, Token); 6] = [
        |world, token| _ = world.settle("a", token, fail()).unwrap(),
        |world, token| _ = world.settle("a", token, discard()).unwrap(),
        |world, token| _ = world.settle("a", token, SettleAction::Release).unwrap(),
        |world, _| _ = world.act("a", Action::Cancel).unwrap(),
        |world, _| world.pass(30_000),
        |world, _| world.state.rewrite(LogPosition::new(2, world.index), 9),
    ];
    for end in ends {
        let (mut world, token) = running_without_payload(World::new());
        end(&mut world, token);
        world.check();
        assert!(matches!(
            world.message("a").state(),
            v1::TaskState::Discarded | v1::TaskState::Cancelled
        ));
        assert_eq!(
            world.act("a", Action::Run),
            Err(Rejection::PayloadGone { id: id("a") })
        );
    }
}
