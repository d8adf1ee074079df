//! Tests operations that wait for a member with much to catch up on.

use crds::ConditionType;
use crds::catch_up::{CatchUp, CatchUpState};
use crds::{conditions, quantity};
use operator::world::RestoreProgress;

use crate::world::{World, m};

pub fn progress(state: CatchUpState) -> CatchUp {
    CatchUp {
        state,
        round: 2,
        size: Some(quantity::of_bytes(3 << 30)),
        percent: Some(40),
        problem: None,
    }
}

/// Returns the reason and the message of `Progressing`.
pub fn after_minutes(world: &mut World, minutes: u32) -> String {
    world.run();
    (0..minutes).for_each(|_| world.run_after(60));
    let status = world.status();
    let condition = conditions::get(&status.conditions, ConditionType::Progressing).unwrap();
    format!("{}: {}", condition.reason, condition.message)
}

#[test]
fn an_operation_is_overdue_only_once_its_member_stops_gaining() {
    for state in [CatchUpState::TooSlow, CatchUpState::Blocked] {
        let mut world = World::settled_with(3);
        world.raft.slow.insert(m(5));
        world
            .raft
            .catching_up
            .insert(m(5), progress(CatchUpState::Progressing));
        world.edit(|cluster| cluster.spec.replicas = 5);
        assert_eq!(
            after_minutes(&mut world, 45),
            "WaitingForCatchUp: waiting for new members to catch up: demo-1-5; demo-1-5 is catching up (snapshot 2, 40% of 3Gi)"
        );
        world.raft.catching_up.insert(m(5), progress(state));
        let condition = after_minutes(&mut world, 10);
        assert!(condition.starts_with("OperationOverdue"), "{condition}");
        assert_eq!(world.status().members[4].catch_up, Some(progress(state)));
        let cluster = world.look().unwrap().0;
        let shown =
            operator::plugin::status::render(&cluster, "demo", &Err(anyhow::anyhow!("offline")));
        assert!(
            shown.contains(&format!("\ndemo-1-5 {}\n", progress(state))),
            "{shown}"
        );
    }
}

#[test]
fn a_restore_is_overdue_only_once_it_stops_reading() {
    let mut world = World::new();
    world.restore_response = Some(RestoreProgress::Reading { percent: 10 });
    world.create_restored(3);
    let condition = after_minutes(&mut world, 45);
    assert!(condition.starts_with("Restoring"), "{condition}");
    world.restore_response = Some(RestoreProgress::Failing("timed out".into()));
    let condition = after_minutes(&mut world, 10);
    assert!(condition.starts_with("OperationOverdue"), "{condition}");
}
